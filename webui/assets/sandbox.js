// Shows the output and the files of a task. The master reads them from the agent.
import { ask, follow } from "./output.js";

(() => {
  const root = new URL("..", import.meta.url);
  const sandbox = document.getElementById("sandbox");
  const trail = document.getElementById("folder");
  const files = document.querySelector("#files tbody");
  const { agent, path } = sandbox.dataset;
  const every = 1000;
  const mostFiles = 1000;
  // The names of the folders from the sandbox to the open one.
  let folder = [];
  let listed = "";

  const address = (kind, wanted) =>
    `${root}master/files/${kind}?agent_id=${encodeURIComponent(agent)}&path=${encodeURIComponent(wanted)}`;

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
    if (!document.hidden) await list();
    setTimeout(renew, every);
  }

  const task = { address: address("read", `${path}/`), hasFailed: Boolean(document.querySelector("#page .state.failed")) };
  follow(sandbox, () => task);
  renew();
})();
