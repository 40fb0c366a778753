// Makes the buttons of the scheduler's pages send their requests, after a question.
(() => {
  const script = /** @type {HTMLScriptElement} */ (document.currentScript);
  const root = new URL("..", script.src);

  /**
   * Returns the words of a refusal, which is JSON unless it comes from a proxy or is about the login.
   * @param {string} text
   */
  function reason(text) {
    try {
      /** @type {{message: string, details?: {errors: string[]}[]}} */
      const { message, details = [] } = JSON.parse(text);
      return [message, ...details.flatMap((it) => it.errors)].join("\n");
    } catch {
      return text;
    }
  }

  document.addEventListener("click", async (event) => {
    if (!(event.target instanceof HTMLElement)) return;
    const { method = "POST", path, question, parameter, repeat, leaves } = event.target.dataset;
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
      if (!answer.ok) window.alert(reason(await answer.text()));
      else if (leaves) location.assign(root);
      // The scheduler forgets an evacuation after a minute.
      else if (repeat) setInterval(() => fetch(url, { method }).catch(() => {}), 10000);
      else window.dispatchEvent(new Event("changed"));
    } catch {
      window.alert("The scheduler does not answer.");
    }
  });
})();
