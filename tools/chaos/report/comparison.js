// Fills comparison.html. The helpers and the call of renderComparison() are in report.js.
'use strict';

function formatSeconds(ms) {
  return `${(Math.max(ms, 100) / 1000).toFixed(ms < 10000 ? 1 : 0)} s`;
}

// Returns the lines of text in a cell of the matrix.
function describeCell(cell) {
  if (cell.safe === undefined) return ['no result'];
  const lines = [];

  if (cell.locks_lost > 0) {
    lines.push(`${cell.locks_lost} lost, ${formatSeconds(cell.overlap_ms)}`);
    if (cell.stale_writes === 0) lines.push('no stale write');
  } else if (cell.stale_writes > 0) {
    lines.push('stale write');
  }
  if (cell.needs_repair) {
    lines.push('stays down');
  } else if (cell.default_outage_ms !== cell.outage_ms) {
    lines.push(`${formatSeconds(cell.outage_ms)} (${formatSeconds(cell.default_outage_ms)}*)`);
  } else if (cell.outage_ms > 0) {
    lines.push(`down ${formatSeconds(cell.outage_ms)}`);
  }
  return lines.length > 0 ? lines : ['ok'];
}

function renderCell(element, cell) {
  const link = element.append('a').attr('href', cell.run === undefined ? null : `#run-${cell.run}`);

  appendEach(link, 'div', describeCell(cell));
  element.classed({
    good: cell.safe === true && cell.outage_ms === 0,
    warning: cell.safe === true && cell.outage_ms !== 0,
    bad: cell.safe === false,
  });
}

function renderComparison({conclusion, caption, faults, deployments, settings}) {
  const columns = deployments.filter(({totals}) => totals).map(({name, title}) => ({
    title: title.replaceAll(', ', '\n'),
    render: (element, fault) => renderCell(element, fault.cells[name]),
  }));
  const describeRatio = ({cost, latency_ratio, baseline}) =>
    (baseline ? `${latency_ratio.toFixed(1)} × ${baseline}` : cost.error);

  d3.select('h1').text('Lock deployments under the same faults');
  d3.select('#comparison').property('hidden', false);
  d3.select('#caption').text(caption);
  for (const sentence of conclusion) {
    const item = d3.select('#conclusion').append('li');
    const subject = sentence.slice(0, sentence.indexOf(':') + 1);
    item.append('strong').text(subject);
    item.append('span').text(sentence.slice(subject.length));
  }
  renderTable(d3.select('#matrix'), faults, [{title: 'Fault', text: ({title}) => title}, ...columns]);
  renderTable(d3.select('#cost'), deployments, [
    {title: 'Deployment', text: ({title}) => title},
    {title: 'Server', text: ({cost}) => cost.server},
    {title: 'Latency (µs)', number: ({cost}) => cost.latency_us?.toFixed(0)},
    {title: 'Relative latency', text: describeRatio},
    {
      title: `Locks per second, ${settings.cost_threads} threads`,
      number: ({cost}) => formatNumber(cost.locks_per_s),
    },
    {title: 'Commands per lock', number: ({cost}) => cost.commands_per_lock?.toFixed(1)},
  ]);
  for (const {name, title, description} of faults) {
    d3.select('#definitions').append('dt').text(title);
    d3.select('#definitions').append('dd').text(`${description} `).append('code').text(name);
  }
}
