// Updates the page every two seconds while it is visible.
(() => {
  const root = new URL("..", document.currentScript.src);
  const main = document.querySelector("main");
  const live = document.getElementById("live");
  const every = 2000;
  let timer;
  let failures = 0;
  let isPressed = false;
  let otherMasters = [];
  let mastersRead = -Infinity;

  // Replaces a part of the page. Between the parts stands what scripts keep up to date.
  function show(page, content) {
    if (!page || !content) return;
    // Replacing the page would lose a click or a selection.
    const selection = window.getSelection();
    if (isPressed || (!selection.isCollapsed && page.contains(selection.anchorNode))) return;
    const all = (selector) => [...page.querySelectorAll(selector)];
    const scrolled = all("table, .rows, .command").map((it) => [it.scrollLeft, it.scrollTop]);
    const focused = all("a, button").indexOf(document.activeElement);
    const label = document.activeElement?.textContent;
    const opened = all("details").map((it) => it.open);
    page.replaceChildren(...content.childNodes);
    all("details").forEach((it, index) => it.toggleAttribute("open", opened[index] ?? false));
    all("table, .rows, .command").forEach((it, index) => it.scrollTo(...(scrolled[index] ?? [0, 0])));
    const again = all("a, button")[focused];
    if (again?.textContent === label) again?.focus({ preventScroll: true });
  }

  async function load() {
    const address = location.origin + location.pathname + location.search;
    const answer = await fetch(address, { cache: "no-store", redirect: "manual", signal: AbortSignal.timeout(30000) });
    // Another daemon leads. Scripts may not read from it, but the browser can go there.
    if (answer.type === "opaqueredirect") return location.reload();
    const fresh = new DOMParser().parseFromString(await answer.text(), "text/html");
    if (!fresh.getElementById("page")) throw new Error(answer.status);
    // The page of something that was unknown lacks its scripts.
    if (answer.ok && document.getElementById("unknown") && document.scripts.length < fresh.scripts.length) {
      return location.reload();
    }
    for (const id of ["page", "more"]) show(document.getElementById(id), fresh.getElementById(id));
  }

  // Notes the other masters, once a minute. Behind a proxy, it is the proxy that finds the leader.
  async function readMasters() {
    if (!live.dataset.masters || root.pathname !== "/" || Date.now() - mastersRead < 60000) return;
    const address = new URL(live.dataset.masters, location.origin + location.pathname);
    const { port, others } = await (await fetch(address, { cache: "no-store", redirect: "error" })).json();
    mastersRead = Date.now();
    otherMasters = port === Number(location.port || (location.protocol === "https:" ? 443 : 80)) ? others : [];
  }

  // Scripts may not read from other masters, but they see whether a picture loads. It does once a
  // master leads that runs.
  function goToLeader() {
    for (const master of otherMasters) {
      const picture = new Image();
      picture.onload = () => {
        if (failures > 0) location.replace(`//${master}${location.pathname}${location.search}${location.hash}`);
      };
      picture.src = `//${master}/assets/icon.svg?${Date.now()}`;
    }
  }

  async function renew() {
    const start = performance.now();
    if (!document.hidden) {
      try {
        await load();
        failures = 0;
        live.textContent = "live";
        live.className = "";
        readMasters().catch(() => {});
      } catch {
        failures += 1;
        live.textContent = `no answer; ${otherMasters.length > 0 ? "looking for the next leader" : "trying again"}`;
        live.className = "lost";
        goToLeader();
      }
    }
    // Pages that take long to make are renewed less often.
    const pause = Math.min(10 * (performance.now() - start), 15000);
    clearTimeout(timer);
    timer = setTimeout(renew, Math.max(pause, every * Math.min(2 ** failures, 4)));
  }

  main.addEventListener("pointerdown", (event) => { isPressed = event.button === 0; });
  for (const end of ["pointerup", "pointercancel"]) window.addEventListener(end, () => { isPressed = false; });

  // A button of the scheduler has had its effect.
  window.addEventListener("changed", renew);

  // Buttons that end something ask first.
  main.addEventListener("click", async (event) => {
    const { question, call } = event.target.dataset;
    if (!call || !window.confirm(question)) return;
    const answer = await fetch(`${root}api/v1`, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: call,
    });
    if (!answer.ok) window.alert(await answer.text());
  });

  readMasters().catch(() => {});
  timer = setTimeout(renew, every);
})();
