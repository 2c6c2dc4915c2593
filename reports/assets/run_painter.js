'use strict';
/** Draws a run: the faults, then each node with its roles and, below them, the clients that asked it. */
class RunPainter extends Painter {
  static ROLES = ['leader', 'follower', 'candidate', 'observer', 'down', 'paused', 'blocked'];

  /** How strongly a fault shades the nodes that it struck, and the others. */
  static SHADE = { struck: 0.26, other: 0.07 };

  constructor(canvas, ops, filters) {
    super(canvas, ops, filters);
    /** The ops of all clients of a node as one lane, made when the node is first folded. */
    this.together = [];
  }

  /** The lane that stands for all clients of a node. */
  folded(node) {
    const { first, lanes } = this.ops.data.groups[node];
    return this.together[node] ??= Columns.lane(this.ops, this.ops.lanes.slice(first, first + lanes).flatMap(({ rows }) => [...rows]));
  }

  draw(layout, view, scroll, selected) {
    const c = this.context;
    c.clearRect(0, 0, this.width, this.height);
    c.font = this.font;
    c.textBaseline = 'middle';
    c.save();
    c.translate(0, -scroll);
    const lanes = this.visibleLanes(layout, view, scroll);
    this.lines(layout, lanes);
    c.save();
    c.beginPath();
    c.rect(layout.left, 0, this.width - layout.left, Math.max(layout.height, this.height));
    c.clip();
    this.shades(layout, view);
    this.roles(layout, view);
    // Ops of different clients overlap, so a folded node is never drawn as bars.
    const single = lanes.filter((lane) => lane.node === undefined);
    const hasBars = single.reduce((sum, { from, to }) => sum + to - from, 0) <= Painter.MOST_BARS;
    if (hasBars) this.bars(layout, view, single);
    this.columns(layout, view, hasBars ? lanes.filter((lane) => lane.node !== undefined) : lanes);
    this.culprits(layout, view);
    if (selected !== null) this.selection(layout, view, selected);
    c.restore();
    this.names(layout, lanes, selected);
    c.restore();
    this.axis(layout, view);
  }

  /** The lanes on the screen. That of a folded node has its `node`; that of a client its number `at`, and its `place` below
   * its node. */
  visibleLanes(layout, view, scroll) {
    const top = scroll + layout.axis, bottom = scroll + this.height;
    const lanes = [];
    layout.nodes.forEach((node, number) => {
      if (node.end <= top || node.lanesTop >= bottom || node.end === node.lanesTop) return;
      if (node.isFolded) {
        lanes.push({ node: number, y: node.lanesTop, ...this.inView(this.folded(number), view) });
        return;
      }
      const from = Math.max(0, Math.floor((top - node.lanesTop) / layout.lane));
      const to = Math.min(node.lanes, Math.ceil((bottom - node.lanesTop) / layout.lane));
      for (let place = from; place < to; place++) {
        const at = node.first + place;
        lanes.push({ at, place, y: layout.laneY(at), ...this.inView(this.ops.lanes[at], view) });
      }
    });
    return lanes;
  }

  lines(layout, lanes) {
    const c = this.context;
    const across = (colour, places) => {
      c.strokeStyle = this.colour(colour);
      c.beginPath();
      for (const y of places) { c.moveTo(0, y + 0.5); c.lineTo(this.width, y + 0.5); }
      c.stroke();
    };
    c.lineWidth = 1;
    across('grid', lanes.map(({ y }) => y));
    across('edge', layout.nodes.map(({ top }) => top - 1));
  }

  shades(layout, view) {
    const c = this.context, { data } = this.ops;
    data.faults.forEach((fault, at) => {
      const from = view.x(fault.start), to = Math.max(from + 1, view.x(fault.stop ?? view.end));
      if (to < layout.left || from > this.width) return;
      c.fillStyle = this.colour('fault');
      layout.nodes.forEach(({ top, lanesTop, end }, node) => {
        const isStruck = fault.nodes.includes(data.groups[node].node);
        c.globalAlpha = RunPainter.SHADE[isStruck ? 'struck' : 'other'];
        c.fillRect(from, top, to - from, end - top);
        c.globalAlpha = 1;
        if (isStruck) c.fillRect(from, lanesTop - 3, to - from, 3);
      });
      // The bar is half as high while the fault is being injected.
      const injected = Math.min(view.x(fault.injected), to - 1);
      c.fillRect(from, layout.faultY(at) + layout.fault / 2, to - from, layout.fault / 2 - 1);
      c.fillRect(injected, layout.faultY(at) + 1, to - injected, layout.fault - 2);
      this.label([`${fault.kind} ${fault.variant}`, fault.variant], injected, to, layout.faultY(at) + layout.fault / 2, 'on-fault');
    });
  }

  roles(layout, view) {
    const { data } = this.ops;
    layout.nodes.forEach(({ top }, node) => {
      for (const [start, end, role, term] of data.groups[node].spans) {
        const from = view.x(start), to = view.x(end);
        if (to >= layout.left && from <= this.width) this.role(layout, top, from, to, role, term);
      }
    });
  }

  role(layout, top, from, to, role, term) {
    const c = this.context, height = layout.node - 6;
    const known = RunPainter.ROLES.includes(role) ? role : 'follower';
    const left = Math.max(from, layout.left), width = Math.max(1, Math.min(to, this.width) - left - 1);
    c.fillStyle = this.colour(known);
    c.fillRect(left, top + 2, width, height);
    if (role === 'down' || role === 'paused') this.hatch(left, top + 2, width, height);
    if (width > 12) this.label(role === 'blocked' || !term ? [role] : [`${role} ${term}`, `${this.ops.data.era[0]}${term}`], from, to, top + 2 + height / 2, `on-${known}`);
  }

  hatch(x, y, width, height) {
    const c = this.context;
    c.save();
    c.beginPath();
    c.rect(x, y, width, height);
    c.clip();
    c.beginPath();
    for (let at = x - height - x % 7; at < x + width; at += 7) { c.moveTo(at, y + height); c.lineTo(at + height, y); }
    c.strokeStyle = this.colour('hatch');
    c.stroke();
    c.restore();
  }

  /** What a lane is called: after an op of unknown outcome its client goes on as another process, so by those in view. */
  processes({ rows, from, to }) {
    // With none in view, the one before it.
    const first = from < to ? from : Math.max(0, from - 1);
    const [start, end] = [first, Math.max(first, to - 1)].map((at) => Columns.text(this.ops, 'process', rows[at]));
    return start === end ? start : `${start}…${end}`;
  }

  /** The same with a mark where the client has asked other nodes too. */
  laneName(layout, lane) {
    if (lane.node !== undefined) {
      const { lanes } = layout.nodes[lane.node];
      return `${lanes} ${lanes === 1 ? 'client' : 'clients'}`;
    }
    const mark = Columns.lanesOfClient(this.ops, lane.at).length > 1 ? '↔ ' : '';
    return `${mark}${layout.narrow ? 'p' : 'process'} ${this.processes(lane)}`;
  }

  names(layout, lanes, selected) {
    const c = this.context, { data } = this.ops;
    const right = (text, y, colour) => {
      c.fillStyle = this.colour(colour);
      c.fillText(text, layout.left - 8, y, layout.left - 10);
    };
    c.fillStyle = this.colour('paper');
    c.fillRect(0, 0, layout.left - 2, Math.max(layout.height, this.height));
    c.textAlign = 'right';
    const kinds = layout.faultKinds.length > 0 ? layout.faultKinds : ['no faults'];
    kinds.forEach((kind, row) => right(kind, layout.faultsTop + (row + 0.5) * layout.fault, 'muted'));
    // Where not all have room, that of the selected op has, and its neighbours give way.
    const every = Math.ceil(11 / layout.lane), chosen = selected === null ? -every : this.ops.lane[selected];
    for (const lane of lanes) {
      const isChosen = lane.at === chosen;
      const hasRoom = lane.node !== undefined || (lane.place % every === 0 && Math.abs(lane.at - chosen) >= every);
      if (isChosen || hasRoom) right(this.laneName(layout, lane), lane.y + layout.lane / 2, isChosen ? 'ink' : 'muted');
    }
    c.textAlign = 'left';
    c.font = `600 ${this.font}`;
    c.fillStyle = this.colour('ink');
    layout.nodes.forEach(({ top, lanes, isFolded }, node) => {
      const sign = lanes === 0 ? '' : isFolded ? '▸ ' : '▾ ';
      c.fillText(`${sign}${data.groups[node].node || 'unknown'}`, 4, top + layout.node / 2, layout.left - 10);
      const { heading } = data.groups[node];
      if (!heading) return;
      c.fillStyle = this.colour('grid');
      c.fillRect(0, top - layout.heading, this.width, layout.heading - 2);
      c.fillStyle = this.colour('ink');
      c.fillText(heading, 4, top - layout.heading / 2 - 1, this.width - 8);
    });
    c.font = this.font;
  }
}
