// Renders the result of `redlock-chaos grade`, with the helpers of report.js.
'use strict';

const GRADE_NOTES = {
  required: 'A client that breaks one of these can give a wrong result, under the conditions that the finding names.',
  robustness: 'A client that lacks these is still safe, but is slower or less available during faults.',
  limits: 'The published algorithm is affected by all of these. They need a remedy beyond it.',
};

function appendEvidence(parent, evidence) {
  renderTable(parent.append('div').attr('class', 'scroll').append('table'), evidence, [
    {title: 'By', text: ({by}) => by},
    {title: 'Nodes', text: ({nodes}) => nodes},
    {title: 'Command or event', text: ({command}) => command},
    {title: 'Result', text: ({reply}) => reply},
  ]);
  parent.selectAll('tbody tr').attr('class', ({by}) => `by-${by}`);
}

function appendRule(parent, group, {name, rule, verdict, finding, fix, evidence}) {
  const serious = group.name === 'required' && verdict === 'fail';
  const color = {pass: 'good', skipped: 'note'}[verdict] ?? (serious ? 'bad' : 'warning');
  const row = parent.append('div').attr('class', 'rule').attr('id', name);

  appendBadge(row.append('div'), color, verdict === 'fail' ? group.failure : verdict);
  row.append('strong').text(name);
  const body = row.append('div');
  body.append('div').text(rule);
  if (finding) body.append('p').attr('class', evidence ? 'finding' : 'note').text(finding);
  if (fix) body.append('p').text(`Fix: ${fix}`);
  if (!evidence?.length) return;
  const details = row.append('details').property('open', serious);
  details.append('summary').text('Evidence');
  appendEvidence(details, evidence);
}

function renderGrade({client, version, basis, groups}) {
  const ORDER = ['fail', 'inconclusive', 'pass', 'skipped'];
  const section = d3.select('#grade');
  section.append('p').text(`Verdict: ${report.verdict}. ${basis}`);
  const totals = section.append('ul');

  d3.select('h1').text(`${client} ${version}: ${report.verdict}`);
  for (const group of groups) {
    const item = totals.append('li');
    item.append('a').attr('href', `#${group.name}`).text(group.title);
    item.append('span').text(`: ${group.summary}`);
    section.append('h2').attr('id', group.name).text(group.title);
    section.append('p').attr('class', 'note').text(GRADE_NOTES[group.name]);
    for (const verdict of ORDER) {
      group.rules.filter(rule => rule.verdict === verdict).forEach(rule => appendRule(section, group, rule));
    }
  }
}
