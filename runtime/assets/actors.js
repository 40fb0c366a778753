// The live tables of actors, peers and dropped messages. The types are those of `runtime::inspect`.

import { byId, html, number, repeat, request, svg, table, time } from "./common.js";
import { drawFlows } from "./flows.js";
import { updateTraces } from "./traces.js";

/**
 * @typedef {{kind: string, name: string, count: number, total_ms: number, waited_ms: number, slowest_ms: number}} Events
 * @typedef {{name: string, kind: "work" | "watch" | "timer", count: number, ms: number, receiver?: string}} Wait
 * @typedef {{id: string, kind: string, trouble: string | null, mailbox: number, mailbox_age_ms: number,
 *   mailbox_max: number, handling: [string, number] | null, events: Events[], waits: Wait[]}} Actor
 * @typedef {{address: string, is_connected: boolean, is_full: boolean, links: string[], messages_sent: number,
 *   messages_dropped: number, waiting_messages: number, unanswered_ms: number | null}} Peer
 * @typedef {{to: string, name: string, from: string, reason: string, count: number, last_ms: number}} Dropped
 * @typedef {{actor: string, reason: string, at_ms: number}} Exit
 * @typedef {{address: string, now_ms: number, actors: Actor[], actor_count: number,
 *   flows: import("./flows.js").Flow[], peers: Peer[], peer_count: number, dropped: Dropped[], exits?: Exit[]}} View
 */

/** Number of samples over which rates are averaged. */
const RATE_SAMPLES = 5;
/** Number of samples in the graph of an actor. */
const HISTORY_SAMPLES = 60;
/** Number of dropped messages to show. */
const MAX_DROPS = 50;

/** @type {View[]} The latest samples, the oldest first. */
let samples = [];
/** @type {Map<string, number[]>} The share of time for which each actor was busy. */
let history = new Map();
/** @type {Set<string>} The actors whose events are shown. */
const opened = new Set();

/**
 * Returns an actor's events with their rates since an earlier sample, the most expensive first.
 * @param {Actor} actor
 * @param {View} before
 * @param {View} now
 */
function rates(actor, before, now) {
  const earlier = before.actors.find((it) => it.id === actor.id)?.events ?? [];
  const ms = Math.max(now.now_ms - before.now_ms, 1);
  const events = actor.events.map((it) => {
    const old = earlier.find(({ kind, name }) => kind === it.kind && name === it.name);
    const rate = (Math.max(it.count - (old?.count ?? 0), 0) * 1e3) / ms;
    return { ...it, rate, busy: Math.max(it.total_ms - (old?.total_ms ?? 0), 0) / ms };
  });
  events.sort((a, b) => b.busy - a.busy || b.total_ms - a.total_ms);
  const rate = events.reduce((sum, it) => sum + (it.kind === "batch" ? 0 : it.rate), 0);
  const busy = events.reduce((sum, it) => sum + it.busy, (actor.handling?.[1] ?? 0) / ms);
  return { events, rate, busy: Math.min(busy, 1) };
}

/** @param {number} share */
const percent = (share) => `${(share * 100).toFixed(1)}%`;

/** @param {Wait} wait */
function describe({ name, kind, count, ms, receiver }) {
  const times = count > 1 ? ` ×${number(count)}` : "";
  const what = receiver ? `${receiver} to answer ${name}` : name;
  return kind === "timer" ? `timer ${name}${times} in ${time(ms)}` : `${what}${times} for ${time(ms)}`;
}

/**
 * Says what an actor does, or else the most telling thing that it waits for.
 * @param {Actor} actor
 */
function state(actor) {
  if (actor.handling) return html("span", `handles ${actor.handling[0]} for ${time(actor.handling[1])}`);
  const work = actor.waits.filter((it) => it.kind === "work");
  if (work.length > 0) return html(actor.trouble ? "span.bad" : "span", `waits for ${work.map(describe).join(", ")}`);
  const [next] = actor.waits.filter((it) => it.kind === "timer").sort((a, b) => a.ms - b.ms);
  return html("span.soft", next ? `idle, ${describe({ ...next, count: 1 })}` : "idle");
}

/**
 * Shows the name of a message without its package, which the tooltip has.
 * @param {Events} events
 */
function eventName({ kind, name }) {
  const element = html("span", kind === "message" ? name.slice(name.lastIndexOf(".") + 1) : name);
  element.title = name;
  return element;
}

/**
 * Creates the row with an actor's events and all that it waits for.
 * @param {Actor} actor
 * @param {ReturnType<typeof rates>["events"]} events
 */
function details(actor, events) {
  const rows = events.map((it) => [
    eventName(it), it.kind, number(it.count), number(it.rate), percent(it.busy),
    time(it.total_ms / it.count), time(it.slowest_ms), time(it.waited_ms / it.count),
  ]);
  const cell = html(
    "td",
    html("p", html("span.soft", "Waits for: "), actor.waits.map(describe).join(" · ") || "messages only"),
    table(
      [["Event", ""], ["Kind", ".n.extra"], ["Count", ".n.extra"], ["Per s", ".n"], ["Busy", ".n.extra"],
        ["Mean", ".n"], ["Slowest", ".n"], ["Mean wait", ".n.extra"]],
      rows,
    ),
  );
  cell.setAttribute("colspan", "7");
  return html("tr.details", cell);
}

/**
 * Creates the row of an actor, and that of its details if they are shown.
 * @param {Actor} actor
 * @param {View} view
 */
function actorRows(actor, view) {
  const { events, rate, busy } = rates(actor, samples[0], view);
  const opener = html("button.opener", actor.id);
  opener.id = `actor-${actor.id}`;
  opener.title = `An actor of the kind "${actor.kind}"`;
  opener.ariaExpanded = String(opened.has(actor.id));
  opener.onclick = () => {
    if (!opened.delete(actor.id)) opened.add(actor.id);
    drawActors(view);
  };
  const shares = history.get(actor.id) ?? [];
  const scale = Math.max(0.05, ...shares);
  const points = shares.map((share, at) => `${90 - (shares.length - 1 - at) * 1.5},${17 - (16 * share) / scale}`);
  const graph = svg("svg", { class: "history" }, svg("polyline", { points: points.join(" ") }));
  const row = [
    opener, state(actor), number(actor.mailbox), actor.mailbox > 0 ? time(actor.mailbox_age_ms) : "–",
    number(actor.mailbox_max), number(rate), html("span", graph, html("span.busy-share", percent(busy))),
  ];
  return opened.has(actor.id) ? [row, details(actor, events)] : [row];
}

/** @param {View} view */
function drawActors(view) {
  const alarms = view.actors.filter((it) => it.trouble).map((it) => html("p.alarm", html("b", it.id), ` ${it.trouble}.`));
  const calm = html("p.soft", "No actor is stuck or behind. Select one to see its events.");
  byId("trouble").replaceChildren(...(alarms.length > 0 ? alarms : [calm]));
  const focused = document.activeElement?.id;
  const actors = [...view.actors].sort((a, b) => a.id.localeCompare(b.id));
  byId("actor-table").replaceChildren(
    table(
      [["Actor", ""], ["Now", ".now"], ["Mailbox", ".n"], ["Oldest", ".n.extra"], ["Peak", ".n.extra"],
        ["Events per s", ".n.extra"], ["Busy", ".n"]],
      actors.flatMap((it) => actorRows(it, view)),
    ),
    omitted(actors.length, view.actor_count, "with the fullest mailboxes"),
  );
  if (focused?.startsWith("actor-")) document.getElementById(focused)?.focus({ preventScroll: true });
}

/**
 * Says so if a table is not complete.
 * @param {number} shown
 * @param {number} all
 * @param {string} which
 */
function omitted(shown, all, which) {
  return shown < all ? html("p.soft", `The ${shown} of ${number(all)} ${which}.`) : "";
}

/** @param {Peer} peer */
function peerState(peer) {
  if (peer.is_full) return html("span.bad", "reads too slowly");
  if (!peer.is_connected) return html("span.bad", "connecting");
  const silence = peer.unanswered_ms ?? 0;
  return silence > 1e3 ? html("span.bad", `silent for ${time(silence)}`) : "connected";
}

/** @param {View} view */
function drawPeers({ peers, peer_count }) {
  const rows = peers.map((it) => [
    it.address, peerState(it), it.links.join(", ") || "–",
    number(it.messages_sent), number(it.waiting_messages), number(it.messages_dropped),
  ]);
  /** @type {[string, string][]} */
  const columns = [["Node", ""], ["State", ""], ["Links", ".extra"], ["Sent", ".n"], ["Waiting", ".n"], ["Dropped", ".n.extra"]];
  const content = rows.length > 0 ? table(columns, rows) : html("p.soft", "None.");
  byId("peer-table").replaceChildren(content, omitted(peers.length, peer_count, "in the worst state"));
}

/** @param {View} view */
function drawExits({ exits = [], now_ms }) {
  const rows = exits.map((exit) => [exit.actor, exit.reason, `${time(Math.max(now_ms - exit.at_ms, 0))} ago`]);
  /** @type {[string, string][]} */
  const columns = [["Actor", ""], ["End", ""], ["When", ".n"]];
  byId("exit-table").replaceChildren(rows.length > 0 ? table(columns, rows) : html("p.soft", "None."));
}

/** @param {View} view */
function drawDrops({ dropped, now_ms }) {
  const rows = dropped.slice(0, MAX_DROPS).map((it) => [
    it.name, it.from, it.to, it.reason, number(it.count), `${time(Math.max(now_ms - it.last_ms, 0))} ago`,
  ]);
  /** @type {[string, string][]} */
  const columns = [["Message", ""], ["From", ".extra"], ["To", ""], ["Reason", ""], ["Count", ".n"], ["Last", ".n.extra"]];
  const content = rows.length > 0 ? table(columns, rows) : html("p.soft", "None.");
  byId("drop-table").replaceChildren(content, omitted(rows.length, dropped.length, "that were dropped last"));
}

/** @param {View} view */
function draw(view) {
  const previous = samples.at(-1) ?? view;
  samples = [...samples.slice(-RATE_SAMPLES), view];
  history = new Map(
    view.actors.map((it) => {
      const shares = history.get(it.id)?.slice(1 - HISTORY_SAMPLES);
      return [it.id, shares ? [...shares, rates(it, previous, view).busy] : []];
    }),
  );
  // Drawing would take away the text that the user is about to copy.
  if (getSelection()?.toString()) return;
  document.title = `Actors of ${view.address}`;
  byId("address").textContent = `of ${view.address}`;
  drawActors(view);
  const stuck = view.actors.filter((it) => it.trouble).map((it) => it.id);
  drawFlows(view.flows, samples[0].flows, (view.now_ms - samples[0].now_ms) / 1e3, stuck);
  drawPeers(view);
  drawDrops(view);
  drawExits(view);
}

repeat(async () => {
  const view = await request("data").catch(() => null);
  byId("live").className = view ? "" : "lost";
  byId("live").textContent = view ? "live" : "no response";
  if (view) draw(view);
  else samples = [];
});
repeat(updateTraces);
// Not every program has a page of its own.
fetch(new URL("..", location.origin + location.pathname), { method: "HEAD", redirect: "manual" }).then(
  (response) => (byId("home").hidden = response.status === 404),
  () => {},
);
