// Renders the JSON document that is embedded in template.html, using d3 version 3.
// Strings can come from servers and external clients, so insert them only with text().
'use strict';

const report = JSON.parse(document.getElementById('data').textContent);

// ---- Formatting ----

const MISSING = '–';
const VERDICT_CLASSES = {unsafe: 'bad', fail: 'bad', inconclusive: 'warning', pass: 'good'};

function formatNumber(value) {
  if (value == null) return MISSING;
  return value.toLocaleString('en-US', {maximumFractionDigits: Math.abs(value) < 100 ? 3 : 0});
}

function formatDuration(ms) {
  if (ms == null) return MISSING;
  return Math.abs(ms) < 1000 ? `${+ms.toPrecision(3)} ms` : `${+(ms / 1000).toFixed(1)} s`;
}

// Rounds down, so that 100% means that nothing failed.
function formatPercent(fraction) {
  return fraction == null ? MISSING : `${Math.floor(fraction * 1000 + 1e-6) / 10}%`;
}

function formatCount(count, noun) {
  return `${formatNumber(count)} ${noun}${count === 1 ? '' : 's'}`;
}

// Capitalizes a clause, unless it starts with the name of a checker.
function formatSentence(text) {
  return `${text.replace(/^[a-z]+ /, word => word[0].toUpperCase() + word.slice(1))}.`;
}

function unique(values) {
  return [...new Set(values)];
}

// ---- Tables ----

// Fills a table. Each column has a title and one of text(row), number(row) or render(cell, row).
function renderTable(table, rows, columns) {
  const header = table.append('thead').append('tr');
  const lines = table.append('tbody').selectAll('tr').data(rows).enter().append('tr');

  for (const {title, text, number, render} of columns) {
    header.append('th').classed('number', Boolean(number)).text(title);
    const cells = lines.append('td').classed('number', Boolean(number));
    if (render) {
      cells.each(function (row) { render(d3.select(this), row); });
    } else {
      cells.text(text ?? number);
    }
  }
}

function appendEach(parent, tag, texts) {
  for (const text of texts) parent.append(tag).text(text);
}

function appendBadge(parent, className, text) {
  parent.append('span').attr('class', `badge ${className}`).text(text);
}

function appendVerdict(parent, run) {
  appendBadge(parent, VERDICT_CLASSES[run.verdict], run.verdict);
  if (run.negative_control) appendBadge(parent, 'control', 'negative control');
  parent.append('span').text(` ${formatSentence(run.outcome)}`);
}

// ---- Charts ----

// A chart is as wide as the page, so that its text keeps its size on a narrow screen.
const CHART = {right: 30, top: 8, bottom: 22, lane: 20, character: 7.5, tick: 100};
CHART.width = Math.max(document.querySelector('header').clientWidth, 300);
CHART.left = Math.min(170, CHART.width * 0.28);

// Appends a chart with a time axis. Returns its plot area and the scale from ms to pixels.
function appendChart(parent, title, domain, height) {
  const x = d3.scale.linear().domain(domain).range([CHART.left, CHART.width - CHART.right]);
  const axis = d3.svg.axis().scale(x).tickSize(-height).tickPadding(6)
      .ticks((CHART.width - CHART.left) / CHART.tick)
      .tickFormat(ms => `${+(ms / 1000).toFixed(6)} s`);
  const plot = parent.append('svg')
      .attr({role: 'img', 'aria-label': title})
      .attr('viewBox', `0 ${-CHART.top} ${CHART.width} ${CHART.top + height + CHART.bottom}`);

  plot.append('g').attr('transform', `translate(0,${height})`).call(axis);
  return {plot, x: x.clamp(true)};
}

function truncate(text, width) {
  const length = Math.floor(width / CHART.character);
  if (text.length <= length) return text;
  return length < 4 ? '' : `${text.slice(0, length - 1)}…`;
}

function drawBar(lane, x, {begin_ms, end_ms, kind, caption = ''}) {
  const left = x(begin_ms);
  const width = Math.max(x(end_ms) - left, 3);

  lane.append('rect').attr({class: kind, x: left, y: 2, width, height: CHART.lane - 4, rx: 2})
      .append('title').text(`${caption} ${formatDuration(begin_ms)} to ${formatDuration(end_ms)}`);
  lane.append('text').attr({class: 'caption', x: left + 4, y: 14})
      .text(truncate(caption, width - 8));
}

// Draws one row of bars for each lane, and a vertical line for each violation.
function drawLanes(parent, title, domain, lanes, violations) {
  const height = lanes.length * CHART.lane;
  const {plot, x} = appendChart(parent, title, domain, height);

  lanes.forEach(({label, bars}, index) => {
    const lane = plot.append('g').attr('transform', `translate(0,${index * CHART.lane})`);
    lane.append('text').attr({class: 'label', x: CHART.left - 8, y: 14})
        .text(truncate(label, CHART.left - 8));
    for (const bar of bars) drawBar(lane, x, bar);
  });
  for (const {time_ms, text} of violations) {
    plot.append('line').attr({class: 'violation', x1: x(time_ms), x2: x(time_ms), y2: height})
        .append('title').text(text);
  }
}

function groupIntoLanes(bars, getLabel) {
  return d3.nest().key(getLabel).entries(bars).map(({key, values}) => ({label: key, bars: values}));
}

function labelFault({action, nodes}) {
  return `${action} ${nodes}`;
}

// Returns a bar for each fault. Faults that would hide each other, such as the pauses of a group's
// processes, share one bar.
function buildFaultBars({faults, duration_ms}) {
  const isNear = (a, b) => Math.abs(a - b) < duration_ms / 100;
  const coincide = (a, b) => labelFault(a) === labelFault(b) && b.begin_ms < a.end_ms &&
      isNear(a.begin_ms, b.begin_ms) && isNear(a.end_ms, b.end_ms);
  const bars = [];

  for (const fault of faults) {
    const shared = bars.find(bar => coincide(bar, fault));
    if (shared) {
      shared.caption += `, ${fault.text}`;
    } else {
      bars.push({...fault, kind: 'fault', caption: fault.text});
    }
  }
  return bars;
}

// Labels a fault with its nodes, unless a long run would need too many lanes for that.
function buildFaultLanes(run) {
  const MAX_LANES = 12;
  const bars = buildFaultBars(run);
  const lanes = groupIntoLanes(bars, labelFault);

  return lanes.length <= MAX_LANES ? lanes : groupIntoLanes(bars, fault => fault.action);
}

function drawTimeline(parent, run) {
  const phases = run.phases.map(phase => ({...phase, kind: 'phase', caption: phase.name}));
  const states = run.node_states.map(span => ({...span, kind: 'state', caption: span.state}));
  const owners = run.owners.map(({worker, intervals_ms}) => ({
    label: worker,
    bars: intervals_ms.map(([begin_ms, end_ms]) => ({begin_ms, end_ms, kind: 'held'})),
  }));
  const lanes = [
    {label: 'phase', bars: phases},
    ...buildFaultLanes(run),
    ...groupIntoLanes(states.sort((a, b) => a.node - b.node), span => `node ${span.node}`),
    ...owners,
  ];

  drawLanes(parent, 'Timeline', [0, run.duration_ms], lanes, run.violations);
}

// Draws values that cover equal parts of the run. A null value leaves a gap.
function drawSeries(parent, run, title, values, format) {
  if (values.every(value => value === null)) return;
  const height = 70;
  const step = run.duration_ms / values.length;
  const points = values.flatMap((value, i) => [[i * step, value], [(i + 1) * step, value]]);

  parent.append('h3').text(title);
  const {plot, x} = appendChart(parent, title, [0, run.duration_ms], height);
  const y = d3.scale.linear().domain([0, d3.max(values) || 1]).range([height, 0]).nice(2);
  const axis = d3.svg.axis().scale(y).orient('left').ticks(2).tickFormat(format)
      .tickSize(CHART.left + CHART.right - CHART.width).tickPadding(8);
  const shapes = {
    area: d3.svg.area().y0(height).y1(([, value]) => y(value)),
    line: d3.svg.line().y(([, value]) => y(value)),
  };

  plot.append('g').attr('transform', `translate(${CHART.left},0)`).call(axis);
  for (const [name, shape] of Object.entries(shapes)) {
    shape.x(([ms]) => x(ms)).defined(([, value]) => value !== null);
    plot.append('path').attr({class: name, d: shape(points)});
  }
}

// Returns the period in which a violation's locks overlap, or in which its lock has no quorum.
function findViolationPeriod({locks}) {
  const [{begin_ms, end_ms, valid_until_ms, deadline_ms}, other] = locks;

  if (other && other.begin_ms < end_ms) {
    return {begin_ms: other.begin_ms, end_ms: Math.min(end_ms, other.end_ms), label: 'two owners'};
  }
  if (valid_until_ms !== null && valid_until_ms < deadline_ms) {
    return {begin_ms: Math.max(valid_until_ms, begin_ms), end_ms: deadline_ms, label: 'overstated'};
  }
  return null;
}

// Draws a close-up in which the period of the violation takes up half of the axis.
function drawViolation(parent, violation) {
  const period = findViolationPeriod(violation);
  const [lock] = violation.locks;
  const [begin, end] = period ? [period.begin_ms, period.end_ms] :
      d3.extent([violation.time_ms, lock.begin_ms, lock.end_ms]);
  const margin = (end - begin) / 2 + 0.01;
  let bars = violation.locks.map(
      held => ({...held, label: held.worker, kind: 'held', caption: `holds ${held.key}`}));

  if (period?.label === 'overstated') {
    bars = [{...bars[0], end_ms: end, caption: `claims ${lock.key}`},
            {...lock, end_ms: begin, label: 'quorum', kind: 'state', caption: 'has the key'}];
  }
  if (period) bars.push({...period, kind: 'invalid', caption: formatDuration(end - begin)});
  drawLanes(parent, 'Locks of a violation', [begin - margin, end + margin],
            groupIntoLanes(bars, bar => bar.label), period ? [] : [violation]);
}

// ---- One run ----

function describeSettings(settings) {
  return [
    formatCount(settings.nodes, 'node'),
    settings.replicas && formatCount(settings.replicas, 'replica'),
    settings.mode && `${settings.mode} mode`,
    `TTL ${formatDuration(settings.ttl_ms)}`,
    settings.quarantine_ms && `quarantine ${formatDuration(settings.quarantine_ms)}`,
  ].filter(Boolean).join(', ');
}

function renderViolations(section, run) {
  for (const checker of run.checkers.filter(({violations}) => violations > 0)) {
    const examples = run.violations.filter(violation => violation.checker === checker.name);
    const heading = section.append('p');

    appendCheckerResult(heading, checker);
    heading.append('strong').text(checker.name);
    if (examples.length < checker.violations) {
      heading.append('span').text(` (${examples.length} shown)`);
    }
    const drawn = examples.find(({locks}) => locks.length > 1) ?? examples[0];
    if (drawn?.locks.length > 0) drawViolation(section, drawn);
    appendEach(section.append('ul'), 'li',
               examples.map(({time_ms, text}) => `At ${(time_ms / 1000).toFixed(3)} s: ${text}`));
  }
}

function appendCheckerResult(parent, {ran, violations, unexpected, expected}) {
  if (unexpected > 0) {
    appendBadge(parent, 'bad', formatCount(unexpected, 'unexpected violation'));
  } else if (violations > 0) {
    const noun = expected ? 'expected violation' : 'allowed violation';
    appendBadge(parent, expected ? 'control' : 'warning', formatCount(violations, noun));
  } else if (expected) {
    appendBadge(parent, 'bad', 'expected violation is missing');
  } else {
    appendBadge(parent, ran ? 'good' : 'note', ran ? 'ok' : 'not run');
  }
}

function renderRunTables(section, run) {
  renderTable(section.select('.checkers'), run.checkers, [
    {
      title: 'Checker',
      render: (cell, {name, title, note}) => {
        cell.append('span').text(`${title} `);
        cell.append('span').attr('class', 'note').text(note ? `(${name}: ${note})` : `(${name})`);
      },
    },
    {title: 'Checked', number: checker => formatNumber(checker.checked)},
    {title: 'Result', render: appendCheckerResult},
  ]);
  renderTable(section.select('.expectations table'), run.expectations, [
    {title: 'What happened', text: ({text}) => formatSentence(text)},
    {
      title: 'Result',
      render: (cell, {met}) => appendBadge(cell, met ? 'good' : 'bad', met ? 'met' : 'not met'),
    },
  ]);
  renderTable(section.select('.faults table'), run.faults, [
    {title: 'Fault', text: fault => `${fault.action} ${fault.text}`},
    {title: 'Nodes', text: fault => fault.nodes.join(', ')},
    {title: 'From', number: fault => formatDuration(fault.begin_ms)},
    {title: 'To', number: fault => formatDuration(fault.end_ms)},
    {title: 'Took effect', text: fault => (fault.verified ? 'yes' : 'no')},
  ]);

  const groups = [['Whole run', run.metrics], ...Object.entries(run.phase_metrics)];
  const names = unique(groups.flatMap(([, metrics]) => Object.keys(metrics))).sort();
  renderTable(section.select('.metrics table'), names, [
    {title: 'Metric', text: name => name},
    ...groups.map(([title, metrics]) => ({title, number: name => formatNumber(metrics[name])})),
  ]);
}

function renderRun(run) {
  const section = d3.select('#run');
  section.node().replaceChildren(document.getElementById('run-template').content.cloneNode(true));

  section.select('h2').text(run.scenario);
  section.select('.description').text(run.title);
  section.select('.settings').text(describeSettings(run.settings));
  section.select('.outcome').call(appendVerdict, run);
  section.select('.history').text(run.history);
  section.select('.replay').property('hidden', !run.replay).select('code').text(run.replay);
  for (const list of ['violations', 'expectations', 'faults']) {
    section.select(`.${list}`).property('hidden', run[list].length === 0);
  }

  const charts = section.select('.charts');
  const {availability, latency_ms, locks_per_s} = run.series;
  drawTimeline(charts, run);
  drawSeries(charts, run, 'Availability of a free lock', availability, formatPercent);
  drawSeries(charts, run, 'Mean time to acquire a free lock', latency_ms, formatDuration);
  if (run.locks >= 20) drawSeries(charts, run, 'Locks acquired per second', locks_per_s, formatNumber);
  renderViolations(section.select('.violations'), run);
  renderRunTables(section, run);
}

// ---- Summary of scenarios ----

// Lists the runs, with the worst verdict first, and shows the details of the first.
function renderSummary() {
  const rank = run => Object.keys(VERDICT_CLASSES).indexOf(run.verdict);
  const runs = [...report.runs].sort((a, b) => rank(a) - rank(b));
  const passed = runs.filter(run => run.verdict === 'pass').length;
  const renderName = (cell, run) => {
    cell.append('a').attr('href', `#run-${report.runs.indexOf(run)}`).text(run.scenario);
    cell.append('span').attr('class', 'note').text(` ${describeSettings(run.settings)}`);
    cell.append('div').text(run.title);
  };
  const omitted = ['skipped', 'unfinished'].filter(list => report[list].length > 0)
      .map(list => `, ${report[list].length} ${list}`).join('');

  d3.select('h1').text(`${passed} of ${formatCount(runs.length, 'fault scenario')} passed${omitted}`);
  appendEach(d3.select('#omitted'), 'li', [
    ...report.skipped.map(({scenario, reason}) => `${scenario} was skipped: ${reason}.`),
    ...report.unfinished.map(scenario => `${scenario} did not finish.`),
  ]);
  d3.select('#summary').property('hidden', false);
  d3.select('#controls').property('hidden', !runs.some(run => run.negative_control));
  renderTable(d3.select('#runs'), runs, [
    {title: 'Scenario', render: renderName},
    {title: 'Verdict', render: appendVerdict},
    {title: 'Locks', number: run => formatNumber(run.locks)},
    {title: 'Availability', number: run => formatPercent(run.metrics['probe.availability'])},
    {title: 'Longest outage', number: run => formatDuration(run.metrics['probe.outage_ms'])},
  ]);
  renderRun(runs[0]);
}

// ---- Page ----

function renderHeaderAndFooter() {
  const RUNTIMES = {docker: 'Docker containers', process: 'local processes', external: 'existing servers'};
  const {version, kernel, machine, cpus} = report.environment;
  const subjects = report.grade ? [report.grade] : report.runs.map(run => run.settings);
  const list = describe => unique(subjects.map(describe)).join(', ');
  const clients = list(({client}) => client || 'libredlock');
  const servers = list(({server, runtime}) => `${server} (${RUNTIMES[runtime] ?? runtime})`);

  d3.select('#tested').text(`Tested ${clients} against ${servers} on ${formatCount(cpus, 'CPU')}.`);
  d3.select('footer').text(`redlock-chaos ${version}, ${kernel} ${machine}, ${report.created}: `)
      .append('code').text(report.command);
}

// Only the selected run is drawn, which keeps a report with many runs fast.
function showSelectedRun() {
  const run = report.runs[/^#run-(\d+)$/.exec(location.hash)?.[1]];
  if (!run) return;
  renderRun(run);
  document.getElementById('run').scrollIntoView();
}

renderHeaderAndFooter();
if (report.comparison) {
  renderComparison(report.comparison);
} else if (report.grade) {
  renderGrade(report.grade);
} else {
  renderSummary();
}
showSelectedRun();
window.addEventListener('hashchange', showSelectedRun);
// A second click on the same link does not change the hash.
d3.selectAll('a').on('click', () => setTimeout(showSelectedRun));
