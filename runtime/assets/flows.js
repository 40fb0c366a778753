// The picture of who sends to whom: other nodes and clients on the left, this node's actors on the right.

import { byId, html, number, svg, table } from "./common.js";

/**
 * @typedef {{name: string, is_here: boolean, node: string | null}} Party
 * @typedef {{from: Party, to: Party, count: number, names: string[]}} Flow
 * @typedef {Party & {x: number, y: number}} Box
 */

/** Maximum number of arrows. Those with the most messages are drawn. */
const MAX_FLOWS = 40;
const MAX_WIDTH = 860;
const BOX_HEIGHT = 40;
const ROW_HEIGHT = 72;
/** Approximate width of a character. */
const CHARACTER_WIDTH = 7;

/** @param {Party} party */
const key = (party) => `${party.is_here} ${party.name}`;
/** @param {Flow} flow */
const pair = (flow) => `${key(flow.from)}\n${key(flow.to)}`;

/**
 * Returns the curve of an arrow, and the place of its label. The two directions of a pair don't touch.
 * @param {Box} from
 * @param {Box} to
 * @param {number} half half of the width of a box
 * @param {number} room the width to the right of the boxes
 */
function curve(from, to, half, room) {
  if (from.is_here !== to.is_here) {
    const [outer, inner] = from.is_here ? [to, from] : [from, to];
    const lane = from.is_here ? 9 : -9;
    const spread = Math.max(-10, Math.min(10, (outer.y - inner.y) / 10));
    const ends = [`${outer.x + half + 2},${outer.y + lane}`, `${inner.x - half - 2},${inner.y + lane + spread}`];
    const middle = (outer.x + inner.x) / 2;
    const bends = [`${middle},${outer.y + lane}`, `${middle},${inner.y + lane + spread}`];
    const points = [ends[0], ...bends, ends[1]];
    if (from.is_here) points.reverse();
    return { d: `M${points[0]}C${points.slice(1).join(" ")}`, x: outer.x + half + 26, y: outer.y + lane * 2 };
  }
  const [x, isDown] = [from.x + half + 2, to.y >= from.y];
  const reach = room * Math.min((isDown ? 0.75 : 0.3) + Math.abs(to.y - from.y) / ROW_HEIGHT / 8, 1.1);
  const [start, end] = [from.y - 9, to.y + 9];
  return { d: `M${x},${start}C${x + reach},${start} ${x + reach},${end} ${x},${end}`, x: x + reach * 0.75, y: (start + end) / 2 + (isDown ? -8 : 8) };
}

/**
 * @param {Box} box
 * @param {number} width
 * @param {boolean} isStuck
 */
function drawBox({ name, node, is_here, x, y }, width, isStuck) {
  const fits = Math.floor((width - 8) / CHARACTER_WIDTH);
  return svg(
    "g",
    { class: `${is_here ? "here" : ""} ${isStuck ? "stuck" : ""}` },
    svg("title", {}, node ? `${name} at ${node}` : name),
    svg("rect", { x: x - width / 2, y: y - BOX_HEIGHT / 2, width, height: BOX_HEIGHT, rx: 8 }),
    svg("text", { x, y: node ? y - 7 : y }, name.length > fits ? `${name.slice(0, fits - 1)}…` : name),
    node ? svg("text", { x, y: y + 9, class: "soft" }, node.slice(-fits - 2)) : "",
  );
}

/**
 * Lists the messages on the arrows to this node's actors, without their packages.
 * @param {Flow[]} flows
 */
function nameTable(flows) {
  const rows = flows.filter((it) => it.names.length > 0).map(({ from, to, names }) => [
    from.name, to.name, names.map((name) => name.slice(name.lastIndexOf(".") + 1)).join(", "),
  ]);
  return rows.length > 0 ? table([["From", ""], ["To", ""], ["Messages", ""]], rows) : "";
}

/**
 * Draws the picture. An arrow shows its rate, or its total while it is quiet.
 * @param {Flow[]} all
 * @param {Flow[]} before an earlier sample
 * @param {number} seconds the time since that sample
 * @param {string[]} stuck the actors in trouble
 */
export function drawFlows(all, before, seconds, stuck) {
  const card = byId("flows");
  if (all.length === 0) return card.replaceChildren(html("span.soft", "No messages yet."));
  const flows = [...all].sort((a, b) => b.count - a.count).slice(0, MAX_FLOWS);
  const parties = [...new Map(flows.flatMap((it) => [it.from, it.to]).map((it) => [key(it), it])).values()];
  parties.sort((a, b) => a.name.localeCompare(b.name));
  const columns = [parties.filter((it) => !it.is_here), parties.filter((it) => it.is_here)];
  const width = Math.min(card.clientWidth - 2 * parseFloat(getComputedStyle(card).paddingLeft), MAX_WIDTH);
  const height = Math.max(...columns.map((it) => it.length)) * ROW_HEIGHT;
  const [boxWidth, room] = [Math.min(width * 0.3, 200), width * 0.18];
  /** @type {Map<string, Box>} */
  const boxes = new Map();
  for (const column of columns) {
    column.forEach((party, at) => {
      const x = party.is_here ? width - room - boxWidth / 2 : boxWidth / 2 + 1;
      boxes.set(key(party), { ...party, x, y: (height * (at + 0.5)) / column.length });
    });
  }
  const earlier = new Map(before.map((it) => [pair(it), it.count]));
  const edges = flows.map((flow) => {
    const [from, to] = [flow.from, flow.to].map((it) => /** @type {Box} */ (boxes.get(key(it))));
    const rate = seconds > 0 ? Math.max(flow.count - (earlier.get(pair(flow)) ?? 0), 0) / seconds : 0;
    const { d, x, y } = curve(from, to, boxWidth / 2, room);
    return svg(
      "g",
      { class: rate > 0 ? "edge busy" : "edge" },
      svg("title", {}, `${from.name} → ${to.name}: ${number(flow.count)} in all`),
      svg("path", { d, "stroke-width": 1.2 + Math.log10(1 + rate) }),
      svg("text", { x, y }, rate > 0 ? `${number(rate)}/s` : number(flow.count)),
    );
  });
  const arrow = svg(
    "marker",
    { id: "arrow", markerUnits: "userSpaceOnUse", markerWidth: 9, markerHeight: 9, refX: 8, refY: 4.5, orient: "auto" },
    svg("path", { d: "M0,0L9,4.5L0,9z" }),
  );
  const drawn = [...boxes.values()].map((it) => drawBox(it, boxWidth, it.is_here && stuck.includes(it.name)));
  const part = flows.length < all.length ? ` Only the ${MAX_FLOWS} busiest are drawn.` : "";
  card.replaceChildren(
    svg("svg", { width, viewBox: `0 0 ${width} ${height}`, role: "img", "aria-label": "Messages between actors" }, arrow, ...edges, ...drawn),
    html("p.legend", `Dashed boxes are outside of this node. Arrows show messages per second, or their total while none flow.${part}`),
    nameTable(flows),
  );
}
