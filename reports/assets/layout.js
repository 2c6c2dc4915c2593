'use strict';
/** Where everything lies, from the top: axis, faults, then each node with the clients that asked it. The clients of a folded
 * node share one lane. The axis stays while the rest scrolls. */
const Layout = (() => {
  const AXIS = 24, FAULT = 18, GAP = 7, HEADING = 20;
  /** What the lanes of clients may take together before they become thinner. */
  const ROOM = 420;

  /** A row for each fault, and the type of each row. Faults share one if they have the same type and do not overlap. */
  function packed(faults, end) {
    const rows = [];
    const faultRows = faults.map(({ kind, start, stop }) => {
      let row = rows.findIndex((each) => each.kind === kind && each.until <= start);
      if (row < 0) row = rows.push({ kind }) - 1;
      rows[row].until = stop ?? end;
      return row;
    });
    return { faultRows, faultKinds: rows.map(({ kind }) => kind) };
  }

  function make(data, width, folded) {
    const narrow = width < 560;
    // A finger needs more room than a pointer.
    const node = narrow ? 27 : 21;
    const { faultRows, faultKinds } = packed(data.faults, data.end_us);
    const faultCount = Math.max(1, faultKinds.length);
    const faultsTop = AXIS + 2;
    const shown = data.groups.map(({ lanes }, at) => (folded.has(at) ? Math.min(1, lanes) : lanes));
    const lane = Math.min(20, Math.max(8, Math.floor(ROOM / Math.max(1, shown.reduce((sum, each) => sum + each, 0)))));
    const laneTops = [];
    let bottom = faultsTop + faultCount * FAULT;
    const nodes = data.groups.map(({ first, lanes, heading }, at) => {
      const top = bottom + GAP + (heading ? HEADING : 0), lanesTop = top + node, isFolded = folded.has(at);
      for (let place = 0; place < lanes; place++) laneTops.push(lanesTop + (isFolded ? 0 : place * lane));
      bottom = lanesTop + shown[at] * lane;
      return { first, lanes, isFolded, top, lanesTop, end: bottom };
    });
    return {
      narrow, faultRows, faultKinds, faultsTop, nodes, lane,
      axis: AXIS, heading: HEADING, fault: FAULT, node,
      left: narrow ? 60 : 104,
      height: bottom + GAP,
      faultY: (at) => faultsTop + faultRows[at] * FAULT,
      laneY: (at) => laneTops[at],
    };
  }

  /** What is at `y`, in the layout's own coordinates. */
  function at(layout, y) {
    const node = layout.nodes.findIndex(({ top, end }) => top <= y && y < end);
    if (node < 0) return { kind: 'faults', row: Math.floor((y - layout.faultsTop) / layout.fault) };
    const { lanesTop, isFolded, first } = layout.nodes[node];
    if (y < lanesTop) return { kind: 'node', node };
    return isFolded ? { kind: 'folded', node } : { kind: 'lane', lane: first + Math.floor((y - lanesTop) / layout.lane) };
  }

  return { make, at };
})();
