// Shows the output of the task that the page of a service or job names. That changes as the page renews itself.
import { follow } from "./output.js";

const section = /** @type {HTMLElement} */ (document.getElementById("follower"));

follow(section, () => {
  const { address, failed, sources } = document.getElementById("log")?.dataset ?? {};
  section.hidden = !address;
  if (!address) return undefined;
  return { address, hasFailed: failed === "true", sources: sources ? JSON.parse(sources) : [{ name: "", address }] };
});
