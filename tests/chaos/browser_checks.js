// Runs inside a report for check_browser.py, which fails if anything appears on the console.
'use strict';

const findAll = selector => [...document.querySelectorAll(selector)];

function expect(condition, message) {
  if (!condition) console.error(message);
}

function expectText(selector, text) {
  const actual = document.querySelector(selector).innerText;
  expect(actual.includes(text), `${selector} shows "${actual}" instead of "${text}"`);
}

function followLink(selector) {
  location.hash = document.querySelector(selector).hash;
  window.dispatchEvent(new Event('hashchange'));
}

function checkSimultaneousFaults() {
  const pause = (text, begin_ms, end_ms) => ({action: 'pause', nodes: [], text, begin_ms, end_ms});
  const faults = [pause('a', 0, 500), pause('b', 1, 501), pause('c', 600, 900)];
  const captions = buildFaultBars({faults, duration_ms: 1000}).map(bar => bar.caption).join('; ');

  expect(captions === 'a, b; c', `the fault bars are labelled "${captions}"`);
}

// The axis must show an overlap of 13 ms, and not the seconds for which the locks were held.
function checkShortOverlap() {
  const lock = (begin_ms, end_ms) => ({worker: 'w', key: 'k', begin_ms, end_ms, valid_until_ms: null});
  const parent = d3.select(document.createElement('div'));

  drawViolation(parent, {time_ms: 3000, locks: [lock(0, 3013), lock(3000, 3500)]});
  const ticks = parent.selectAll('.tick').data();
  expect(ticks.length > 1 && ticks.every(ms => Math.abs(ms - 3000) < 30), `the axis shows ${ticks}`);
  expect(parent.select('.invalid + .caption').text() === '13 ms', 'the overlap has no caption');
}

function checkScenarios() {
  checkSimultaneousFaults();
  checkShortOverlap();
  expectText('h1', '1 of 2 fault scenarios passed, 1 skipped');
  expectText('#omitted', 'strict-only was skipped');
  expectText('#tested', report.runs[0].settings.server);
  expectText('#controls', 'on purpose');
  expectText('#runs tbody tr:first-child .bad', 'fail');
  expectText('#runs tbody tr:last-child .control', 'negative control');
  expectText('#runs tbody tr:last-child', '1 node, standard mode, TTL 60 s');
  expect(findAll('#runs .control').length === 1, 'an ordinary scenario is labelled as a control');
  expectText('#run .expectations .bad', 'not met');
  expectText('#run .expectations', 'Step 1: the acquire of "job" by client a returned "ok".');
  expectText('#run .outcome', 'The number of locks that had a second owner was 0');

  followLink('#runs tbody tr:last-child a');
  expectText('#run .description', report.runs[0].title);
  expectText('#run .violations .control', 'expected violation');
  expect(findAll('#run .bad').length === 0, 'a passing control shows a failure');
  expect(findAll('.charts rect.held').length === 2, 'the timeline does not show both owners');
  expect(findAll('.charts line.violation').length > 0, 'the timeline shows no violation');
  expect(findAll('.charts path.line[d]').length >= 2, 'a chart is missing');
}

function checkHostileText() {
  followLink('#runs tbody tr:last-child a');
  expectText('#run h2', '<img');
  expectText('#run .violations li', '<img');
}

function checkComparison() {
  const {summary, faults, networks, terms} = report.comparison;
  const cells = faults.flatMap(fault => Object.values(fault.cells));
  const getColor = outcome => getComputedStyle(findAll(`dt[data-outcome=${outcome}]`)[0]).backgroundColor;

  expectText('#gaps', report.comparison.gaps);
  expectText('#main-tables', summary.costs_note);
  for (const {title} of [...summary.faults, ...summary.costs]) expectText('#sides', title);
  for (const title of summary.columns) expectText('#sides', title);
  expectText('#sides .repaired', 'fencing');
  for (const {cases} of networks) expectText('#networks', cases[2].text);
  for (const {description} of terms) expectText('#terms', description);
  expect(findAll('#matrix tbody td').map(td => td.dataset.outcome).sort().join() ===
         cells.map(cell => cell.outcome).sort().join(), 'the colors do not match the results');
  expect(new Set(['ok', 'pause', 'down', 'two'].map(getColor)).size === 4, 'two outcomes look alike');
  followLink('#matrix a[href]');
  expectText('#run h2', 'unmet');
}

function runChecks(checkPage) {
  checkPage();
  expect(findAll('img').length === 0, 'text was interpreted as markup');
  expect(!/undefined|NaN/.test(document.body.innerText), 'the page shows a missing value');
  expect(document.documentElement.scrollWidth <= innerWidth, 'the page scrolls sideways');
  expect(performance.getEntriesByType('resource').length === 0, 'the page loads other files');
  document.title = 'passed';
}
