'use strict';

// The event log under the timeline. It draws one page of the rows that match the filters.
(() => {
  const source = document.getElementById('log-data');
  if (!source) return;
  const [anomaly, table] = JSON.parse(source.textContent);
  const rows = table.map(([time, node, origin, text, unusual, folded]) => ({ time, node, origin, text, unusual, folded }));
  const PAGE = 200, WINDOW_US = 2e6;
  const MARKED = ['fault', 'role', 'violation', 'assertion'];
  const part = (name) => document.getElementById(`log-${name}`);
  let matching = rows, first = 0, focus = anomaly ?? 0, current = null, ownMove = null;

  function filter() {
    const [text, node] = [part('text').value.toLowerCase(), part('node').value];
    matching = rows.filter((row) => (!node || !row.node || row.node === node)
      && (!part('unusual').checked || row.unusual || MARKED.includes(row.origin))
      && (!text || row.text.toLowerCase().includes(text)));
    goTo(focus);
  }

  function goTo(time) {
    focus = time;
    const after = matching.findIndex((row) => row.time >= time);
    const at = after < 0 ? matching.length - 1 : after;
    current = matching[at];
    first = Math.max(0, at - PAGE / 2);
    draw();
  }

  function moveTimeline(row) {
    [focus, current] = [row.time, row];
    draw(true);
    const { timeline } = window;
    if (!timeline) return;
    const length = Math.min(timeline.view.length, WINDOW_US);
    timeline.view.set(row.time - length / 2, row.time + length / 2);
    ownMove = timeline.focus();
    timeline.changed();
  }

  function item(row) {
    const element = document.createElement('li');
    const add = (name, text) => Object.assign(element.appendChild(document.createElement(name)), { textContent: text });
    element.className = row.unusual ? 'unusual' : MARKED.find((name) => name === row.origin) ?? '';
    if (row === current) element.setAttribute('aria-current', 'time');
    add('button', Time.moment(row.time, 1000)).addEventListener('click', () => moveTimeline(row));
    add('span', row.node);
    add('span', row.origin).className = 'source';
    add('span', row.folded ? `${row.text}  [and ${row.folded.toLocaleString('en')} similar]` : row.text);
    return element;
  }

  function draw(keepsPosition) {
    const [page, view] = [matching.slice(first, first + PAGE), part('view')];
    const top = view.scrollTop;
    view.replaceChildren(...page.map(item));
    part('count').textContent = page.length ? `${first + 1}–${first + page.length} of ${matching.length}` : 'No event matches.';
    part('earlier').disabled = first === 0;
    part('later').disabled = first + PAGE >= matching.length;
    const marked = view.querySelector('[aria-current]');
    view.scrollTop = keepsPosition ? top : (marked?.offsetTop ?? 0) - view.clientHeight * 2 / 3;
  }

  for (const node of [...new Set(rows.map((row) => row.node))].filter(Boolean).sort()) part('node').add(new Option(node));
  for (const name of ['text', 'node', 'unusual']) part(name).addEventListener('input', filter);
  for (const [name, by] of [['earlier', -PAGE], ['later', PAGE]]) {
    part(name).addEventListener('click', () => {
      first = Math.max(0, first + by);
      draw();
    });
  }
  part('anomaly').hidden = anomaly === null;
  part('anomaly').addEventListener('click', () => goTo(anomaly));
  addEventListener('timeline-moved', ({ detail: time }) => {
    if (time !== null && time !== ownMove) goTo(time);
  });
  goTo(focus);
})();
