'use strict';
// The message diagram of a Maelstrom program: one lane per node, and one row per send or receive event. It draws one page of the
// messages that match the filters.

(() => {
  const source = document.getElementById("messages-data");
  if (!source) return;
  const { origin_ns: origin, nodes, messages, marks } = JSON.parse(source.textContent);
  const PAGE = 100, ROW = 14, LEFT = 80, LABEL = 150, LANE_MIN = 38, HEAD = 24;
  const part = (name) => document.getElementById(`messages-${name}`);
  const SVG = part("view").querySelector("svg").namespaceURI;
  const lane = (name) => (/^c\d+$/.test(name) ? "clients" : name);
  const seconds = (ns) => `${((ns - origin) / 1e9).toFixed(4)} s`;
  const isLost = (message) => message.received_ns === null;
  const others = new Set(messages.flatMap((message) => [lane(message.from), lane(message.to)]));
  const lanes = [...new Set(["clients", ...nodes, ...others])];
  let first = 0;

  function add(parent, name, attributes, text) {
    const element = document.createElementNS(SVG, name);
    for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
    if (text !== undefined) element.textContent = text;
    return parent.appendChild(element);
  }

  function describe(message) {
    let outcome = message.dropped === null ? "never received" : `dropped (${message.dropped})`;
    if (!isLost(message)) outcome = `received at ${seconds(message.received_ns)}`;
    return `${message.from} → ${message.to}, sent at ${seconds(message.sent_ns)}, ${outcome}\n${message.body}`;
  }

  function matching() {
    const [node, kind, text] = ["node", "kind", "text"].map((name) => part(name).value);
    return messages.filter((message) =>
      (!node || lane(message.from) === node || lane(message.to) === node) &&
      (!kind || message.kind === kind) && message.body.includes(text) && (!part("lost").checked || isLost(message)));
  }

  function drawMessage(svg, message, [x1, y1], [x2, y2]) {
    const involvesClient = [message.from, message.to].some((name) => lane(name) === "clients");
    const classes = `message${involvesClient ? " client" : ""}${isLost(message) ? " lost" : ""}`;
    const group = add(svg, "g", { class: classes, tabindex: 0, role: "button" });
    add(group, "title", {}, describe(message));
    if (isLost(message)) x2 -= Math.sign(x2 - x1) * 12;
    add(group, "line", { x1, y1, x2, y2 });
    add(group, "line", { class: "target", x1, y1, x2, y2 });
    const transform = `translate(${x2} ${y2}) rotate(${(Math.atan2(y2 - y1, x2 - x1) * 180) / Math.PI})`;
    if (isLost(message)) add(group, "text", { x: x2, y: y2 + 4, "text-anchor": "middle" }, "✗");
    else add(group, "polygon", { points: "0,0 -7,3 -7,-3", transform });
    add(group, "text", { x: LEFT, y: y1 + 4 }, `${message.from} → ${message.to} ${message.kind}`.slice(0, 28));
    for (const event of ["focus", "click"]) {
      group.addEventListener(event, () => (part("body").textContent = describe(message)));
    }
  }

  function draw() {
    const all = matching();
    first = Math.max(0, Math.min(first, all.length - 1));
    const page = all.slice(first, first + PAGE);
    part("count").textContent = page.length ? `${first + 1}–${first + page.length} of ${all.length}` : "No message matches.";
    part("earlier").disabled = first === 0;
    part("later").disabled = first + PAGE >= all.length;
    // A mark belongs to the page of the first message that follows it.
    const [after, until] = [all[first - 1]?.sent_ns ?? -1, part("later").disabled ? Infinity : page.at(-1).sent_ns];
    const events = marks.filter(([ns]) => after < ns && ns <= until).map(([ns, text]) => ({ ns, text }));
    for (const message of page) {
      events.push({ ns: message.sent_ns, message, isSend: true });
      if (!isLost(message)) events.push({ ns: message.received_ns, message });
    }
    events.sort((a, b) => a.ns - b.ns);

    const view = part("view");
    const step = Math.max(LANE_MIN, (view.clientWidth - LEFT - LABEL - 20) / lanes.length);
    const x = (name) => LEFT + LABEL + (lanes.indexOf(lane(name)) + 0.5) * step;
    const [width, height] = [LEFT + LABEL + lanes.length * step, (events.length + 1) * ROW];
    view.replaceChildren();
    const head = add(view, "svg", { class: "lanes", width, height: HEAD });
    const svg = add(view, "svg", { width, height });
    for (const name of lanes) {
      add(head, "text", { x: x(name), y: 16 }, name);
      add(svg, "line", { class: "lane", x1: x(name), x2: x(name), y1: 0, y2: height });
    }
    const receivedAt = new Map(events.map((event, row) => [event.message, (row + 1) * ROW]));
    events.forEach(({ ns, text, message, isSend }, row) => {
      const y = (row + 1) * ROW;
      if (isSend) {
        add(svg, "text", { x: 6, y: y + 4 }, seconds(ns));
        drawMessage(svg, message, [x(message.from), y], [x(message.to), receivedAt.get(message)]);
      } else if (!message) {
        const mark = add(svg, "g", { class: "mark" });
        add(mark, "line", { x1: 0, x2: width, y1: y + 6, y2: y + 6 });
        add(mark, "text", { x: 6, y: y + 4 }, `Counterexample, ${text}`.slice(0, 140));
      }
    });
    view.scrollTop = 0;
  }

  // Begins shortly before the first operation of the counterexample.
  function reset() {
    const start = matching().findIndex((message) => message.sent_ns >= Math.min(...marks.map(([ns]) => ns)));
    first = Math.max(0, start - 5);
    draw();
  }

  for (const name of lanes) part("node").add(new Option(name));
  for (const kind of [...new Set(messages.map((message) => message.kind))].sort()) {
    if (kind) part("kind").add(new Option(kind));
  }
  for (const name of ["node", "kind", "text", "lost"]) part(name).addEventListener("input", reset);
  for (const [name, by] of [["earlier", -PAGE], ["later", PAGE]]) {
    part(name).addEventListener("click", () => {
      first += by;
      draw();
    });
  }
  reset();
})();
