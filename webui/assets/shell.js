// A shell in the container of a task. It takes whole lines. The master passes them on to the agent.
import { Terminal } from "./ansi.js";

const root = new URL("..", import.meta.url);
const section = /** @type {HTMLElement} */ (document.getElementById("shell"));
const form = /** @type {HTMLFormElement} */ (section.querySelector("form"));
const input = /** @type {HTMLInputElement} */ (form.querySelector("input"));
const terminal = new Terminal(/** @type {HTMLElement} */ (section.querySelector("pre")));
const task = new URLSearchParams({
  framework_id: section.dataset.framework ?? "",
  task_id: section.dataset.task ?? "",
});
/** @type {Record<string, string>} The characters that keys send together with Ctrl. */
const CONTROL_KEYS = { c: "\x03", d: "\x04" };
/** @type {AbortController | null} Ends the present shell. */
let session = null;
let shellId = "";
/** The input that was sent last. The next one waits for it, so that they arrive in order. */
let sending = Promise.resolve();
/** @type {string[]} */
const lines = [];
let recalled = 0;

/** @param {unknown} message */
function report(message) {
  terminal.write(`\n\x1b[0;31m${message instanceof Error ? message.message : message}\x1b[0m\n`);
}

/** Starts a shell, and shows its output until it ends. */
async function open() {
  section.hidden = false;
  section.scrollIntoView({ block: "nearest" });
  if (session) return;
  session = new AbortController();
  terminal.clear();
  input.disabled = true;
  try {
    const response = await fetch(`${root}master/shell?${task}`, { method: "POST", signal: session.signal });
    if (!response.ok || !response.body) throw new Error(await response.text());
    shellId = response.headers.get("Mesos-Shell-Id") ?? "";
    input.disabled = false;
    input.focus();
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let piece = await reader.read(); !piece.done; piece = await reader.read()) terminal.write(piece.value);
    report("The shell has ended.");
  } catch (error) {
    report(error);
  }
  input.disabled = true;
  session = null;
}

/** @param {string} text */
function send(text) {
  const address = `${root}master/shell/input?${task}&shell_id=${shellId}`;
  sending = sending.then(async () => {
    const response = await fetch(address, { method: "POST", body: text });
    if (!response.ok) report(await response.text());
  }).catch(report);
}

document.addEventListener("click", (event) => {
  if (event.target instanceof Element && event.target.id === "open-shell") void open();
});
form.addEventListener("submit", (event) => {
  event.preventDefault();
  if (input.value) lines.push(input.value);
  recalled = lines.length;
  send(`${input.value}\n`);
  input.value = "";
});
form.querySelector("[name=interrupt]")?.addEventListener("click", () => send(CONTROL_KEYS.c));
form.querySelector("[name=close]")?.addEventListener("click", () => {
  session?.abort();
  section.hidden = true;
});
input.addEventListener("keydown", (event) => {
  const hasSelection = input.selectionStart !== input.selectionEnd;
  if (event.ctrlKey && event.key in CONTROL_KEYS && !hasSelection) {
    send(CONTROL_KEYS[event.key]);
  } else if (event.key === "ArrowUp" || event.key === "ArrowDown") {
    recalled = Math.min(Math.max(recalled + (event.key === "ArrowUp" ? -1 : 1), 0), lines.length);
    input.value = lines[recalled] ?? "";
  } else {
    return;
  }
  event.preventDefault();
});
