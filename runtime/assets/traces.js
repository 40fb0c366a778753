// Starting traces, and their waterfalls.

import { byId, html, request, time } from "./common.js";

/**
 * @typedef {{trace: string, title: string, recording: number | null, at_us: number, events: number}} Summary
 * @typedef {{topics: string[], recording: number, is_on: boolean, traces: Summary[]}} List
 * @typedef {{owner: string, activity: string, phase: string, took_us: number}} Share
 * @typedef {Share & {start_us: number}} Span
 * @typedef {{parent: number | null, node: string, actor: string, name: string, is_critical: boolean, spans: Span[]}} Row
 * @typedef {{title: string, took_us: number, is_complete: boolean, rows: Row[], shares: Share[],
 *   clocks_ahead_us: Record<string, number>}} Waterfall
 */

/** Number of the longest parts of a trace that are listed. */
const MAX_SHARES = 6;
/** Number of rows of a waterfall that are drawn. */
const MAX_ROWS = 500;
const PHASES = {
  handler: "actor works", mailbox: "in a mailbox", network: "unread or on its way",
  call: "actor waits for a call", timer: "timer", party: "other program",
};

const choice = /** @type {HTMLSelectElement} */ (byId("trace-list"));
/** The state that the list, the buttons and the waterfall were last drawn from. */
const drawn = { list: "", buttons: "", waterfall: "" };
/** The trace that the user has chosen. Without one, the first of the list is shown. */
let chosen = "";
/** The reason why the last button failed. */
let refusal = "";

/** @param {unknown} error */
const words = (error) => (error instanceof Error ? error.message : String(error));

/**
 * Creates a line of a chart.
 * @param {string} owner
 * @param {string} name
 * @param {Span[]} spans
 * @param {number} total the time of the whole width
 */
function line(owner, name, spans, total) {
  const bars = spans.map((span) => {
    const bar = html(`i.${span.phase}`);
    bar.style.left = `${(100 * span.start_us) / total}%`;
    bar.style.width = `${(100 * span.took_us) / total}%`;
    bar.title = `${span.owner}: ${span.activity}, ${time(span.took_us / 1e3)}`;
    return bar;
  });
  const took = time(spans.reduce((sum, span) => sum + span.took_us, 0) / 1e3);
  return html("div.row", html("span", html("b", owner), ` ${name}`), html("span.n", took), html("div.track", ...bars));
}

/**
 * Names the receiver of the last message, if nothing has come of it.
 * @param {Row[]} rows
 */
function silence(rows) {
  const last = rows.map((it) => it.name.includes(" → ")).lastIndexOf(true);
  if (last < 0 || rows.some((it) => it.parent === last)) return [];
  const [message, receiver] = rows[last].name.split(" → ");
  return [html("span", " It waits for ", html("b", receiver), `: nothing has come of ${message}.`)];
}

/** @param {Waterfall} waterfall */
function drawWaterfall({ title, took_us, is_complete, rows, shares, clocks_ahead_us }) {
  const took = `${title}: ${time(took_us / 1e3)}${is_complete ? "" : " so far, not finished"}.`;
  const most = shares.slice(0, 1).map((it) => {
    const share = Math.round((100 * it.took_us) / took_us);
    return html("span", ` The longest part, ${share}%, is `, html("b", it.owner), `: ${it.activity}.`);
  });
  const waits = is_complete ? [] : silence(rows);
  const longest = shares.slice(0, MAX_SHARES).map((it) => line(it.owner, it.activity, [{ ...it, start_us: 0 }], took_us));
  const total = rows.flatMap((it) => it.spans).reduce((end, it) => Math.max(end, it.start_us + it.took_us), 1);
  const lines = rows.slice(0, MAX_ROWS).map((row) => {
    const element = line(row.actor, row.name, row.spans, total);
    element.title = `${row.actor} at ${row.node}`;
    element.classList.toggle("aside", !row.is_critical);
    return element;
  });
  const notes = Object.entries(clocks_ahead_us).map(
    ([node, us]) => `The clock of ${node} is ${time(Math.abs(us) / 1e3)} ${us > 0 ? "ahead" : "behind"}, which is corrected here.`,
  );
  if (rows.some((it) => !it.is_critical)) notes.unshift("Pale events are beside the critical path.");
  if (rows.length > MAX_ROWS) notes.push(`The saved trace has ${rows.length - MAX_ROWS} more events.`);
  const links = [...new Set(rows.map((it) => it.node))].map((node) => {
    const link = html("a", node);
    link.setAttribute("href", `//${node}/__actors__/`);
    return link;
  });
  const live = html("p.controls", is_complete ? "Actors of" : "See what it waits for among the actors of", ...links);
  const legend = Object.entries(PHASES).map(([phase, text]) => html("span", html(`i.${phase}`), text));
  byId("waterfall").replaceChildren(
    html("div.card", html("p", took, ...(waits.length > 0 ? waits : most)), live, ...longest),
    html("div.card", ...lines, html("p.legend", ...legend), html("p.legend", notes.join(" "))),
  );
}

/**
 * Creates a button that starts or stops a recording.
 * @param {string} name
 * @param {string} label
 * @param {string} method
 * @param {string} query
 */
function button(name, label, method, query) {
  const element = html(name, label);
  element.onclick = async () => {
    refusal = await request(`traces${query}`, method).then(() => "", words);
    chosen = "";
    await updateTraces();
  };
  return element;
}

/** @param {List} list */
function drawControls({ topics, is_on, traces }) {
  if (changed("buttons", [topics, is_on])) {
    const searches = topics.map((it) =>
      button("button.main", `Trace the next ${it}`, "POST", `?topic=${encodeURIComponent(it)}&duration=10mins`),
    );
    const starts = [...searches, button("button", "Trace all messages for 5 s", "POST", "?duration=5secs")];
    byId("trace-buttons").replaceChildren(...(is_on ? [button("button", "Stop", "DELETE", "")] : starts));
  }
  showState(refusal || (is_on ? "Recording. The trace will appear here." : ""), refusal !== "");
  byId("trace-choice").hidden = traces.length === 0;
  if (changed("list", traces.map((it) => it.trace))) {
    const label = (/** @type {Summary} */ it) => `${new Date(it.at_us / 1e3).toLocaleTimeString()} ${it.title}`;
    choice.replaceChildren(...traces.map((it) => new Option(label(it), it.trace)));
  }
}

/**
 * @param {string} text
 * @param {boolean} isError
 */
function showState(text, isError) {
  byId("trace-state").textContent = text;
  byId("trace-state").className = isError ? "bad" : "soft";
}

/**
 * Returns whether a part of the page must be drawn again.
 * @param {keyof typeof drawn} part
 * @param {unknown} state
 */
function changed(part, state) {
  const before = drawn[part];
  drawn[part] = JSON.stringify(state);
  return drawn[part] !== before;
}

/** Reads the list of traces, and shows the chosen one. */
export async function updateTraces() {
  try {
    /** @type {List} */
    const list = await request("traces");
    drawControls(list);
    const shown = list.traces.find((it) => it.trace === chosen) ?? list.traces.at(0);
    if (!shown) return byId("waterfall").replaceChildren();
    choice.value = shown.trace;
    if (!changed("waterfall", shown)) return;
    for (const format of ["perfetto", "otlp"]) {
      byId(`save-${format}`).setAttribute("href", `traces/${shown.trace}?format=${format}`);
    }
    drawWaterfall(await request(`traces/${shown.trace}`));
  } catch (error) {
    drawn.waterfall = "";
    showState(words(error), true);
  }
}

choice.onchange = () => {
  chosen = choice.value;
  updateTraces();
};
