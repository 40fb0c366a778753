// Shows which resources a framework is offered, and why not the others.
(() => {
  const root = new URL("..", document.currentScript.src);
  const section = document.getElementById("explain");
  const rows = section.querySelector("tbody");
  const every = 2000;

  async function renew() {
    if (!document.hidden) {
      const framework = encodeURIComponent(section.dataset.framework);
      const address = `${root}master/explain?framework_id=${framework}`;
      const answer = await fetch(address, { cache: "no-store" }).catch(() => null);
      if (answer?.ok) show(await answer.json());
    }
    setTimeout(renew, every);
  }

  function show(explanation) {
    rows.replaceChildren(...explanation.roles.flatMap((role) =>
      role.agents.map((agent) => {
        const row = document.createElement("tr");
        const offered = role.suppressed ? "no: the framework has suppressed offers" : agent.offered;
        for (const text of [role.role, agent.hostname, offered, agent.free]) {
          row.insertCell().textContent = text;
        }
        return row;
      })));
  }

  renew();
})();
