// Follows the standard output or the standard error of a task, or both streams of several.
import { Terminal } from "./ansi.js";
import { MergedLog } from "./merged.js";

const INTERVAL_MS = 1000;
/** Maximum number of bytes that are read of what was written before. */
const MAX_EARLIER_BYTES = 200000;

/**
 * Reads JSON. Throws the daemon's reason if it refuses.
 * @param {string} url
 */
export async function ask(url) {
  const answer = await fetch(url, { cache: "no-store" });
  if (!answer.ok) throw new Error((await answer.text()) || `There is no such file (${answer.status}).`);
  return answer.json();
}

/**
 * Keeps the tabs and the terminal in a section up to date.
 * @param {HTMLElement} section
 * @param {() => {address: string, hasFailed: boolean, sources?: import("./merged.js").Source[]} | undefined} findTask
 *   Returns the task to show. The name of a file completes its address. The tab "merged" shows its sources.
 */
export function follow(section, findTask) {
  const output = new Terminal(/** @type {HTMLElement} */ (section.querySelector(".terminal")));
  const tabs = [...section.querySelectorAll("button")].filter((it) => it.dataset.file);
  /** @type {string | undefined} The file whose tab the user has clicked. */
  let chosen;
  const search = section.querySelector("input");
  /** Whether the last read of the sources has failed before any output, as it does with agents before 1.15. */
  let lacksTimes = false;
  /** @type {{url: string, position?: number, isBusy?: boolean, merged?: MergedLog}} */
  let shown = { url: "" };

  /**
   * Appends what was written since the last call.
   * @param {typeof shown} file
   */
  async function read(file) {
    if (file.position === undefined) {
      const { offset } = await ask(`${file.url}&offset=-1`);
      if (file !== shown) return;
      file.position = Math.max(0, offset - MAX_EARLIER_BYTES);
      output.clear();
    }
    const part = await ask(`${file.url}&offset=${file.position}`);
    if (file !== shown) return;
    // The file was rotated.
    if (part.next_offset < file.position) file.position = 0;
    if (!part.data) return;
    file.position = part.next_offset ?? file.position + new TextEncoder().encode(part.data).length;
    output.write(part.data);
    await read(file);
  }

  /**
   * Returns the file that the user probably looks for. The reason of a failure is usually in the standard error.
   * @param {{address: string, hasFailed: boolean}} task
   */
  async function likelyFile({ address, hasFailed }) {
    const names = hasFailed ? ["stderr", "stdout"] : ["stdout", "stderr"];
    for (const name of names) {
      if (shown.url === address + name && shown.position) return name;
      const { offset } = await ask(`${address}${name}&offset=-1`).catch(() => ({ offset: 0 }));
      if (offset > 0) return name;
    }
    return names[0];
  }

  /** @param {import("./merged.js").Source[]} sources */
  async function renewMerged(sources) {
    // Named tasks come and go in one log. One without a name, such as a job's run, replaces the former.
    const url = sources.find(({ name }) => !name)?.address ?? "named";
    if (shown.url !== url) {
      const view = { url };
      // A read may return after another tab was chosen.
      const write = (/** @type {string} */ text) => view === shown && output.write(text);
      shown = Object.assign(view, { merged: new MergedLog({ write, clear: () => output.clear() }) });
      shown.merged?.search(search?.value ?? "");
      for (const tab of tabs) tab.classList.toggle("chosen", tab.dataset.file === "merged");
    }
    const view = shown;
    if (view.isBusy) return;
    view.isBusy = true;
    if (await view.merged?.read(sources, ask)) view.position = 0;
    lacksTimes = view.position === undefined;
    view.isBusy = false;
  }

  async function renew() {
    const task = findTask();
    if (!task || document.hidden) return;
    // A task that has only just started gets another try.
    const mayMerge = !lacksTimes || !shown.position && !shown.merged;
    if (task.sources && (chosen ? chosen === "merged" : mayMerge)) return renewMerged(task.sources);
    const name = chosen ?? (await likelyFile(task));
    // The user may have chosen something else meanwhile.
    if (findTask()?.address !== task.address || (chosen ?? name) !== name) return;
    if (shown.url !== task.address + name) {
      shown = { url: task.address + name };
      output.clear();
      for (const tab of tabs) tab.classList.toggle("chosen", tab.dataset.file === name);
    }
    const file = shown;
    if (file.isBusy) return;
    file.isBusy = true;
    await read(file).catch((error) => {
      if (file !== shown || file.position !== undefined) return;
      output.clear();
      output.write(error.message);
    });
    file.isBusy = false;
  }

  for (const tab of tabs) {
    tab.addEventListener("click", () => {
      chosen = tab.dataset.file;
      renew();
    });
  }
  search?.addEventListener("input", () => {
    chosen = "merged";
    shown.merged?.search(search.value);
    renew();
  });
  renew();
  setInterval(renew, INTERVAL_MS);
}
