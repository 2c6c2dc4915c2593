'use strict';
/** Where everything lies, from the top: axis, faults, then each node with the clients that asked it. The clients of a folded
 * node share one lane. The axis stays while the rest scrolls. */
const Layout = (() => {
  const AXIS = 24, FAULT = 18, GAP = 7, HEADING = 20;
  /** What the lanes of clients may take together before they become thinner. */
  const ROOM = 420;

  /** Rows for bands such that none overlaps another. */
  function packed(faults, end) {
    const free = [];
    return faults.map((fault) => {
      let row = free.findIndex((until) => until <= fault.start);
      if (row < 0) row = free.push(0) - 1;
      free[row] = fault.stop ?? end;
      return row;
    });
  }

  function make(data, width, folded) {
    const narrow = width < 560;
    // A finger needs more room than a pointer.
    const node = narrow ? 27 : 21;
    const faultRows = packed(data.faults, data.end_us);
    const faultCount = Math.max(1, ...faultRows.map((row) => row + 1));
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
      narrow, faultRows, faultsTop, nodes, lane,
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
