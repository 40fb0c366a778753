// Makes the buttons of the scheduler's pages send their requests, after a question.
(() => {
  const script = /** @type {HTMLScriptElement} */ (document.currentScript);
  const root = new URL("..", script.src);

  document.addEventListener("click", async (event) => {
    if (!(event.target instanceof HTMLElement)) return;
    const { method = "POST", path, question, parameter, repeat } = event.target.dataset;
    if (!path) return;
    const url = new URL(path, root);
    if (parameter) {
      const value = window.prompt(question);
      if (!value) return;
      url.searchParams.set(parameter, value);
    } else if (!window.confirm(question)) {
      return;
    }
    try {
      const answer = await fetch(url, { method });
      if (!answer.ok) window.alert(await answer.text());
      else if (method === "DELETE") location.assign(root);
      // The scheduler forgets an evacuation after a minute.
      else if (repeat) setInterval(() => fetch(url, { method }).catch(() => {}), 10000);
    } catch {
      window.alert("The scheduler does not answer.");
    }
  });
})();
