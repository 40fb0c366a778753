// Shows the actors of a task's executor. The master asks the agent, and that asks the executor.
import { ask } from "./output.js";

/**
 * @typedef {{kind: string, name: string, count: number, total_ms: number, slowest_ms: number}} Events
 * @typedef {{name: string, kind: string, ms: number}} Wait
 * @typedef {{id: string, trouble: string | null, events: Events[], waits: Wait[]}} Actor
 */

const INTERVAL_MS = 2000;
const root = new URL("..", import.meta.url);
const { framework = "", task = "" } = /** @type {HTMLElement} */ (document.getElementById("executor")).dataset;
const content = /** @type {HTMLElement} */ (document.getElementById("executor-actors"));
const address = `${root}master/executor-actors?framework_id=${encodeURIComponent(framework)}&task_id=${encodeURIComponent(task)}`;

/**
 * Creates an element. Texts enter it as text nodes, since the executor chooses them.
 * @param {string} tag
 * @param {string} className
 * @param {(Node | string)[]} children
 */
function element(tag, className, ...children) {
  const made = Object.assign(document.createElement(tag), { className });
  made.append(...children);
  return made;
}

/**
 * Creates a table.
 * @param {string[][]} columns pairs of title and class
 * @param {string[][]} rows
 */
function table(columns, rows) {
  /** @type {(tag: string, cells: string[]) => HTMLElement} */
  const row = (tag, cells) => element("tr", "", ...cells.map((cell, at) => element(tag, columns[at][1], cell)));
  const head = element("thead", "", row("th", columns.map(([title]) => title)));
  return element("div", "rows", element("table", "", head, element("tbody", "", ...rows.map((it) => row("td", it)))));
}

/** @param {number} ms */
function time(ms) {
  if (ms < 1) return `${Math.round(ms * 1e3)} µs`;
  if (ms < 1e3) return `${ms.toFixed(1)} ms`;
  if (ms < 120e3) return `${(ms / 1e3).toFixed(1)} s`;
  return ms < 7200e3 ? `${Math.round(ms / 60e3)} min` : `${Math.round(ms / 3600e3)} h`;
}

/** @param {string} name */
const shortName = (name) => name.slice(name.lastIndexOf(".") + 1);

/**
 * Returns a line about an actor, and the table of its events.
 * @param {Actor} actor
 * @param {Map<string, string>} help the texts of messages by their short names
 */
function describe(actor, help) {
  const waits = actor.waits.map((it) => `${it.name} ${it.kind === "timer" ? "in" : "for"} ${time(it.ms)}`);
  const state = actor.trouble ?? `waits for: ${waits.join(" · ") || "messages only"}`;
  const events = actor.events.filter((it) => it.kind !== "batch");
  const rows = events.map((it) => [
    shortName(it.name), String(it.count), time(it.total_ms / it.count), time(it.slowest_ms), help.get(shortName(it.name)) ?? "",
  ]);
  const columns = [["Event", "wrap"], ["Count", "n"], ["Mean", "n"], ["Slowest", "n extra"], ["Meaning", "text extra"]];
  return [element("p", "", element("b", "", actor.id), ` ${state}`), table(columns, rows)];
}

/** @param {{actors: Actor[], messages: Record<string, string>}} view */
function draw({ actors, messages }) {
  const help = new Map(Object.entries(messages).map(([name, text]) => [shortName(name), text]));
  const declared = help.size > 0 ? element("p", "legend", `Its messages: ${[...help.keys()].join(", ")}.`) : "";
  return [...actors.flatMap((it) => describe(it, help)), declared];
}

async function renew() {
  if (!document.hidden) {
    const parts = await ask(address).then(draw).catch((error) => [element("p", "none", error.message)]);
    // Drawing would take away the text that the user is about to copy.
    if (!getSelection()?.toString()) content.replaceChildren(...parts);
  }
  setTimeout(renew, INTERVAL_MS);
}

renew();
