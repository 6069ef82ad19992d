// Fills comparison.html. The helpers and the call of renderComparison() are in report.js.
'use strict';

function appendCell(row, {outcome, text, note, repaired, run}) {
  const keepDurationWhole = words => words.replace(/ (\S+) s$/, ' $1\u00a0s');
  const link = row.append('td').attr('data-outcome', outcome)
      .append('a').attr('href', run === undefined ? null : `#run-${run}`).text(keepDurationWhole(text));

  if (note) link.append('small').classed('repaired', repaired === true).text(keepDurationWhole(note));
}

function renderMainTables({setup, columns, faults, costs, costs_note}) {
  d3.select('#setup').text(setup);
  d3.select('#costs-note').text(costs_note);
  for (const [heading, rows] of [['What happens when', faults], ['What it costs', costs]]) {
    const body = d3.select('#sides').append('tbody');

    body.append('tr').attr('class', 'heading').selectAll('th')
        .data([heading, ...columns]).enter().append('th').text(String);
    for (const {title, cells} of rows) {
      const row = body.append('tr');
      row.append('th').text(title);
      for (const cell of cells) appendCell(row, cell);
    }
  }
}

function renderNetwork({title, rtt_ms, cases}) {
  const chart = d3.select('#networks').append('figure');
  const longest_ms = d3.max(cases, ({median_ms}) => median_ms);

  chart.append('figcaption').text(title).append('small').text(`Round trips of ${rtt_ms.join(', ')} ms`);
  for (const bar of cases) {
    chart.append('div').text(bar.title).append('strong').text(bar.text);
    chart.append('div').attr('class', 'bar').style('width', `${100 * bar.median_ms / longest_ms}%`)
        .append('div').style('width', `${100 * bar.rtt_ms / bar.median_ms}%`);
  }
}

function renderMatrix(faults, deployments) {
  const table = d3.select('#matrix');
  const head = table.append('thead'), body = table.append('tbody');
  const groups = head.append('tr').attr('class', 'heading'), titles = head.append('tr');

  groups.append('td').attr('rowspan', 2);
  for (const {key, values} of d3.nest().key(({group}) => group).entries(deployments)) {
    table.insert('colgroup', 'thead').attr('span', values.length);
    groups.append('th').attr('colspan', values.length).text(key);
    for (const {name, title} of values) titles.append('th').attr('title', name).text(title);
  }
  table.insert('colgroup', 'colgroup');
  for (const {title, cells} of faults) {
    const row = body.append('tr');
    row.append('th').text(title);
    for (const {name} of deployments) appendCell(row, cells[name]);
  }
}

// Returns the selection of the terms.
function renderDefinitions(selector, items) {
  for (const {title, description} of items) {
    d3.select(selector).append('dt').text(title);
    d3.select(selector).append('dd').text(description);
  }
  return d3.select(selector).selectAll('dt').data(items);
}

function renderComparison({gaps, summary, networks, faults, deployments, outcomes, terms, settings}) {
  d3.select('h1').text(summary ? summary.title : 'Lock deployments under the same faults');
  d3.select('#comparison').property('hidden', false);
  d3.select('#ttl').text(formatDuration(settings.ttl_ms));
  d3.select('#gaps').property('hidden', !gaps).text(gaps);
  if (summary) renderMainTables(summary);
  networks.forEach(renderNetwork);
  renderMatrix(faults, deployments);
  renderDefinitions('#outcomes', outcomes).attr('data-outcome', ({name}) => name);
  renderDefinitions('#terms', terms);
  renderDefinitions('#definitions', faults).attr('title', ({name}) => name);
}
