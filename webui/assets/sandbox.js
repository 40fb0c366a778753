// Shows the output and the files of a task. The master reads them from the agent.
(() => {
  const root = new URL("..", document.currentScript.src);
  const sandbox = document.getElementById("sandbox");
  const output = document.getElementById("output");
  const files = document.querySelector("#files tbody");
  const { agent, path } = sandbox.dataset;
  const every = 1000;
  const mostCharacters = 200000;
  // The reason of a failure is usually in the standard error.
  let file = document.querySelector("#page .state.failed") ? "stderr" : "stdout";
  let position = null;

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
      if (wanted !== file) return;
      position = Math.max(0, size - mostCharacters);
      output.textContent = "";
    }
    const part = await ask(address("read", from, `&offset=${position}`));
    if (wanted !== file) return;
    // The file was rotated.
    if (part.next_offset < position) position = 0;
    if (!part.data) return;
    const isAtEnd = output.scrollTop + output.clientHeight >= output.scrollHeight - 8;
    position = part.next_offset ?? position + new TextEncoder().encode(part.data).length;
    output.textContent = (output.textContent + part.data).slice(-mostCharacters);
    if (isAtEnd) output.scrollTop = output.scrollHeight;
    await read();
  }

  async function list() {
    const found = await ask(address("browse", path));
    files.replaceChildren(...found.map((one) => {
      const row = document.createElement("tr");
      const cell = (content, name = "") => {
        const made = document.createElement("td");
        made.className = name;
        made.append(content);
        row.append(made);
      };
      const name = one.path.slice(one.path.lastIndexOf("/") + 1);
      if (one.mode.startsWith("d")) {
        cell(`${name}/`);
      } else {
        const link = document.createElement("a");
        link.href = address("download", one.path);
        link.textContent = name;
        cell(link);
      }
      cell(`${one.size} B`, "n");
      cell(new Date(one.mtime * 1000).toLocaleString());
      return row;
    }));
  }

  async function renew() {
    if (!document.hidden) {
      await read().catch((error) => { if (position === null) output.textContent = error.message; });
      await list().catch(() => {});
    }
    setTimeout(renew, every);
  }

  for (const tab of sandbox.querySelectorAll("[data-file]")) {
    tab.addEventListener("click", () => {
      sandbox.querySelector(".chosen").classList.remove("chosen");
      tab.classList.add("chosen");
      file = tab.dataset.file;
      position = null;
      read().catch((error) => { output.textContent = error.message; });
    });
  }
  sandbox.querySelector(`[data-file=${file}]`).classList.add("chosen");
  renew();
})();
