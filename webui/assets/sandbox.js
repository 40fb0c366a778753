// Shows the output and the files of a task. The master reads them from the agent.
import { Terminal } from "./ansi.js";

(() => {
  const root = new URL("..", import.meta.url);
  const sandbox = document.getElementById("sandbox");
  const output = new Terminal(document.getElementById("output"));
  const trail = document.getElementById("folder");
  const files = document.querySelector("#files tbody");
  const { agent, path } = sandbox.dataset;
  const every = 1000;
  const mostCharacters = 200000;
  const mostFiles = 1000;
  // The reason of a failure is usually in the standard error.
  let file = document.querySelector("#page .state.failed") ? "stderr" : "stdout";
  let position = null;
  // The names of the folders from the sandbox to the open one.
  let folder = [];
  let listed = "";

  const address = (kind, wanted, more = "") =>
    `${root}master/files/${kind}?agent_id=${encodeURIComponent(agent)}&path=${encodeURIComponent(wanted)}${more}`;

  async function ask(url) {
    const answer = await fetch(url, { cache: "no-store" });
    if (!answer.ok) throw new Error((await answer.text()) || `There is no such file (${answer.status}).`);
    return answer.json();
  }

  // Appends what was written since the last call.
  async function read() {
    const wanted = file;
    const from = `${path}/${wanted}`;
    if (position === null) {
      const size = (await ask(address("read", from, "&offset=-1"))).offset;
      if (wanted !== file || position !== null) return;
      position = Math.max(0, size - mostCharacters);
      output.clear();
    }
    const start = position;
    const part = await ask(address("read", from, `&offset=${start}`));
    if (wanted !== file || start !== position) return;
    // The file was rotated.
    if (part.next_offset < position) position = 0;
    if (!part.data) return;
    position = part.next_offset ?? position + new TextEncoder().encode(part.data).length;
    output.write(part.data);
    await read();
  }

  function fail(error) {
    if (position !== null) return;
    output.clear();
    output.write(error.message);
  }

  function link(text, href) {
    return Object.assign(document.createElement("a"), { textContent: text, href });
  }

  function folderLink(text, names) {
    const made = link(text, "#files");
    made.addEventListener("click", (event) => {
      event.preventDefault();
      folder = names;
      list();
    });
    return made;
  }

  function size(bytes) {
    const unit = Math.min(Math.floor(Math.log2(bytes || 1) / 10), 4);
    return `${Number((bytes / 1024 ** unit).toFixed(1))} ${["B", "kB", "MB", "GB", "TB"][unit]}`;
  }

  function row(...cells) {
    const made = document.createElement("tr");
    cells.forEach((content, index) => {
      Object.assign(made.insertCell(), { className: ["amounts", "n", "n extra"][index] }).append(content);
    });
    return made;
  }

  async function list() {
    const wanted = folder;
    const found = await ask(address("browse", [path, ...wanted].join("/"))).catch((error) => error.message);
    const listing = JSON.stringify([wanted, found]);
    if (wanted !== folder || listing === listed) return;
    listed = listing;
    trail.replaceChildren(...["sandbox", ...wanted].flatMap((name, depth) =>
      [folderLink(name, wanted.slice(0, depth)), " / "]));
    if (!Array.isArray(found)) return files.replaceChildren(row(found));
    const isFolder = (one) => one.mode.startsWith("d");
    found.sort((a, b) => isFolder(b) - isFolder(a) || a.path.localeCompare(b.path));
    files.replaceChildren(...found.slice(0, mostFiles).map((one) => {
      const name = one.path.slice(one.path.lastIndexOf("/") + 1);
      const changed = new Date(one.mtime * 1000).toLocaleString();
      if (isFolder(one)) return row(folderLink(`${name}/`, [...wanted, name]), "", changed);
      return row(link(name, address("download", one.path)), size(one.size), changed);
    }));
    if (found.length > mostFiles) files.append(row(`… and ${found.length - mostFiles} more.`));
    if (found.length === 0) files.append(row("This folder is empty."));
  }

  async function renew() {
    if (!document.hidden) {
      await read().catch(fail);
      await list();
    }
    setTimeout(renew, every);
  }

  for (const tab of sandbox.querySelectorAll("[data-file]")) {
    tab.addEventListener("click", () => {
      sandbox.querySelector(".chosen").classList.remove("chosen");
      tab.classList.add("chosen");
      file = tab.dataset.file;
      position = null;
      read().catch(fail);
    });
  }
  sandbox.querySelector(`[data-file=${file}]`).classList.add("chosen");
  renew();
})();
