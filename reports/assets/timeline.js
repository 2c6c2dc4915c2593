'use strict';
/** The timeline: holds the window, the selection and the filters together, and keeps them in the URL's hash. */
class Timeline extends Stage {
  constructor(data) {
    super(data.end_us);
    this.data = data;
    this.ops = Columns.unpack(data);
    this.filters = new Filters(this.form, this.ops);
    this.mask = this.filters.mask;
    this.painter = new RunPainter(this.canvas, this.ops, this.filters);
    const all = this.form.querySelector('[data-act=fold]');
    this.folds = new Folds(data.groups, this.spacer, all, () => { this.resize(); this.changed(); });
    this.table = new OpsTable(this.ops, this.filters, (row) => this.select(row, true));
    this.form.addEventListener('submit', (event) => event.preventDefault());
    this.form.addEventListener('input', () => { this.filters.apply(); this.changed(); });
    this.form.querySelector('[data-act=stale]').hidden = data.stale.length === 0;
    this.listen();
    addEventListener('hashchange', () => this.restore());
    this.restore();
  }

  layoutFor(width) { return Layout.make(this.data, width, this.folds.nodes); }

  resize() {
    super.resize();
    if (this.layout) this.folds.place(this.layout);
  }

  laneOf(row) { return this.ops.lane[row]; }
  lines(row) { return Details.op(this.ops, row); }
  lookAt(row) { this.view.show(this.ops.start[row], this.ops.end[row]); }

  /** The ops of its client, also those that it asked of other nodes. */
  beside(row) {
    const { ops } = this;
    const lanes = Columns.lanesOfClient(ops, ops.lane[row]);
    return lanes.length === 1 ? super.beside(row) : Columns.lane(ops, lanes.flatMap((at) => [...ops.lanes[at].rows])).rows;
  }

  /** An op can be pointed out only on the lane of its own client. */
  select(row, show) {
    this.folds.reveal(this.ops.lane[row]);
    super.select(row, show);
  }

  paint() {
    if (this.layout) this.painter.draw(this.layout, this.view, this.stage.scrollTop, this.selected);
  }

  /** The window, the filters or the selection changed: draw now, tell the rest when it has come to rest. */
  changed() {
    this.redraw();
    clearTimeout(this.rest);
    this.rest = setTimeout(() => {
      const n = (number) => number.toLocaleString('en');
      this.status.textContent = `In view: ${Time.moment(this.view.from, this.view.length / 100)} to ${Time.moment(this.view.to, this.view.length / 100)} of ${Time.moment(this.data.end_us, 1e5)}. ${n(this.filters.shown)} of ${n(this.ops.count)} ops match the filters.`;
      this.table.update(this.view);
      dispatchEvent(new CustomEvent('timeline-moved', { detail: this.focus() }));
      this.save();
    }, 150);
  }

  /** The time that the event log follows: that of the selected op if it is in view, or else the middle of a zoomed view. */
  focus() {
    const { view, ops, selected } = this;
    const end = selected === null ? NaN : ops.end[selected];
    if (view.from <= end && end <= view.to) return end;
    return view.isWhole ? null : (view.from + view.to) / 2;
  }

  /** The state as the fragment of a URL. */
  fragment() {
    const state = new URLSearchParams(this.filters.state());
    if (!this.view.isWhole) state.set('t', `${Math.round(this.view.from)}-${Math.round(this.view.to)}`);
    if (this.selected !== null) state.set('op', String(this.ops.index[this.selected]));
    const folded = this.folds.state();
    if (folded !== null) state.set('folded', folded);
    return state.size === 0 ? '' : `#${state}`;
  }

  /** Writes a changed state to the URL, unless that has a new fragment whose `hashchange` event is still to come. */
  save() {
    const fragment = this.fragment();
    if (location.hash !== this.saved.hash || fragment === this.saved.fragment) return;
    history.replaceState(null, '', fragment || '#');
    this.saved = { hash: location.hash, fragment };
  }

  /** Restores the state in the hash. A hash without `=` is an anchor, which may be that of a counterexample. */
  restore() {
    const hash = location.hash.slice(1), isState = hash.includes('=');
    const state = new URLSearchParams(isState ? hash : Timeline.selectionAt(document.getElementById(hash)));
    this.filters.restore(state);
    this.folds.restore(state.get('folded'));
    this.resize();
    const window = /^(\d{1,15})-(\d{1,15})$/.exec(state.get('t') ?? '');
    if (window && Number(window[1]) < Number(window[2])) this.view.set(Number(window[1]), Number(window[2]));
    const row = state.has('op') ? this.ops.index.indexOf(Number(state.get('op'))) : -1;
    if (row >= 0) this.select(row, state.has('ops'));
    if (state.has('ops')) {
      const members = state.get('ops').split(',').map((index) => this.ops.index.indexOf(Number(index))).filter((each) => each >= 0);
      if (row >= 0) this.showAll(members);
      else Details.fill(this.panel, [['Op', `${state.get('op')} is not among the ops of this page; see history.jsonl`]], 'Selected op');
      if (isState) document.getElementById('timeline').scrollIntoView();
    }
    this.saved = { hash: location.hash, fragment: this.fragment() };
    this.changed();
  }

  /** The selection of the counterexample that an element is, or of the first one in it. */
  static selectionAt(element) {
    return (element?.querySelector('[data-selection]') ?? element)?.dataset.selection ?? '';
  }

  commands() {
    return { ...super.commands(), stale: () => this.jump([...this.ops.stale.keys()]), fold: () => this.folds.turnAll() };
  }

  /** To the first of `rows` after the selection that is shown, or the first of all. */
  jump(rows) {
    const shown = rows.filter((row) => this.filters.mask[row]).sort((a, b) => a - b);
    if (shown.length === 0) {
      this.status.textContent = 'That op is hidden by the filters.';
      return;
    }
    const next = shown.find((row) => this.selected !== null && row > this.selected) ?? shown[0];
    this.select(next, true);
  }

  toViolation() {
    this.jump(this.data.culprits);
    if (this.selected !== null) this.showAll(this.data.members);
  }

  /** Shows all ops of a counterexample, if they can still be distinguished then. */
  showAll(rows) {
    const from = Math.min(...rows.map((row) => this.ops.start[row]));
    const to = Math.max(...rows.map((row) => this.ops.end[row]));
    if (rows.length > 0 && to - from < 250000) this.view.set(from - (to - from) / 8, to + (to - from) / 8);
  }

  /** What lies under a place of the canvas: of ops that share it, the one that matters most. */
  under(x, y) {
    if (!this.layout || x < this.layout.left || y < this.layout.axis) return null;
    const { ops, data, view } = this;
    const spot = Layout.at(this.layout, y + this.stage.scrollTop);
    const slack = 3 * view.length / view.width, time = view.time(x);
    const within = (start, end) => start - slack <= time && time <= end + slack;
    if (spot.kind === 'lane' || spot.kind === 'folded') {
      const lane = spot.kind === 'lane' ? ops.lanes[spot.lane] : this.painter.folded(spot.node);
      const first = Columns.firstReaching(lane, time - slack), last = Columns.firstAfter(ops, lane, time + slack);
      const rows = [...lane.rows.subarray(first, last)].filter((row) => this.filters.mask[row] && within(ops.start[row], ops.end[row]));
      if (rows.length === 0) return null;
      const weight = (row) => ops.alarm[row] * 4 + ops.outcome[row];
      const row = rows.reduce((best, each) => (weight(each) > weight(best) ? each : best));
      const lines = Details.op(ops, row);
      if (rows.length > 1) lines.push(['Also here', `${rows.length - 1} more, zoom in`]);
      return { row, lines };
    }
    if (spot.kind === 'node') {
      const at = data.groups[spot.node].spans.findIndex(([start, end]) => start <= time && time < end);
      return at < 0 ? null : { lines: Details.role(data, spot.node, at) };
    }
    const at = data.faults.findIndex((fault, each) => spot.row === this.layout.faultRows[each] && within(fault.start, fault.stop ?? view.end));
    return at < 0 ? null : { lines: Details.fault(data, at) };
  }

  hover(x, y, clientX, clientY) {
    const found = this.under(x, y);
    this.canvas.style.cursor = found?.row === undefined ? 'grab' : 'pointer';
    if (found) Details.tip(this.tooltip, found.lines, clientX, clientY); else this.leave();
  }

  tap(x, y, clientX, clientY) {
    const found = this.under(x, y);
    if (found?.row !== undefined) this.select(found.row, false);
    if (found) Details.tip(this.tooltip, found.lines, clientX, clientY); else this.leave();
  }
}

/** The page's own text is painted first; the ops are unpacked after that. */
requestAnimationFrame(() => setTimeout(() => {
  document.getElementById('timeline-app').hidden = false;
  window.timeline = new Timeline(JSON.parse(document.getElementById('timeline-data').textContent));
}));
