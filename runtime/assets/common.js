// Helpers of the page of actors. All text enters the page as text nodes, never as markup.

/** @typedef {Node | string} Child */

/**
 * Creates an element.
 * @param {string} name its tag and classes, as in `td.n`
 * @param {Child[]} children
 */
export function html(name, ...children) {
  const [tag, ...classes] = name.split(".");
  const element = document.createElement(tag);
  element.className = classes.join(" ");
  element.append(...children);
  return element;
}

/**
 * Creates an element of a picture.
 * @param {string} tag
 * @param {Record<string, string | number>} attributes
 * @param {Child[]} children
 */
export function svg(tag, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, String(value));
  element.append(...children);
  return element;
}

/** @param {string} id */
export function byId(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}

/**
 * Creates a table.
 * @param {[string, string][]} columns titles and classes: `.n` for numbers, `.extra` to hide on narrow screens
 * @param {(Child[] | HTMLElement)[]} rows cells, or whole rows
 */
export function table(columns, rows) {
  const head = html("tr", ...columns.map(([title, classes]) => html(`th${classes}`, title)));
  const body = rows.map((row) =>
    Array.isArray(row) ? html("tr", ...row.map((cell, at) => html(`td${columns[at][1]}`, cell))) : row,
  );
  return html("div.table", html("table", html("thead", head), html("tbody", ...body)));
}

/**
 * Formats a number with three significant digits, or without decimals.
 * @param {number} value
 */
export function number(value) {
  return (value >= 100 ? Math.round(value) : Number(value.toPrecision(value < 1 ? 2 : 3))).toLocaleString("en");
}

/**
 * Formats a time in a suitable unit.
 * @param {number} ms
 */
export function time(ms) {
  if (ms < 1) return `${Math.round(ms * 1e3)} µs`;
  if (ms < 1e3) return `${number(ms)} ms`;
  if (ms < 120e3) return `${number(ms / 1e3)} s`;
  return ms < 7200e3 ? `${Math.round(ms / 60e3)} min` : `${Math.round(ms / 3600e3)} h`;
}

/**
 * Makes a request, and returns its JSON. Throws the server's words if it refuses.
 * @param {string} path
 */
export async function request(path, method = "GET") {
  // Browsers refuse a relative URL if the page's own has a password.
  const url = new URL(path, location.origin + location.pathname);
  const response = await fetch(url, { method, cache: "no-store", signal: AbortSignal.timeout(10e3) });
  if (!response.ok) throw new Error((await response.text()) || response.statusText);
  return response.json();
}

/**
 * Calls `update` once a second while the page is visible.
 * @param {() => Promise<void>} update
 */
export async function repeat(update) {
  if (!document.hidden) await update();
  setTimeout(() => repeat(update), 1000);
}
