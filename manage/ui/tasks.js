// Draws the tasks of all nodes, one row for each kind.

/** @import {Overview, TaskAttempt} from "./api.js" */
import { byId, count, duration, h, render, sum, table } from "./dom.js";

/** @param {(TaskAttempt | undefined)[]} attempts @returns {TaskAttempt[]} oldest first */
const byTime = (attempts) => attempts.filter((a) => a !== undefined).sort((a, b) => Date.parse(a.since) - Date.parse(b.since));

/** @param {Overview} o */
export function renderTasks(o) {
  const all = o.nodes.flatMap((node) => node.tasks ?? []);
  const names = [...new Set(all.map((t) => t.name))].sort();
  byId("work", HTMLElement).hidden = names.length === 0;
  render("tasks", table(["Name", "Running", "Queued", "Limited", "Failing", "Succeeded", "Given up", "Longest attempt"], names.map((name) => {
    const nodes = all.filter((t) => t.name === name);
    const oldest = byTime(nodes.map((t) => t.oldest)).at(0);
    const failure = byTime(nodes.map((t) => t.failure)).at(-1);
    return [
      h("div", {}, name, h("p", { class: "bad" }, failure && `Attempt ${failure.number} for ${failure.caller}: ${failure.error}`)),
      ...[nodes.map((t) => t.running), nodes.map((t) => t.queued), nodes.map((t) => t.limited ?? 0), nodes.map((t) => t.failing),
        nodes.map((t) => t.attempts.succeeded), nodes.map((t) => t.gaveUp)].map((numbers) => count(sum(numbers))),
      oldest ? `${duration(Math.max(0, Date.parse(o.at) - Date.parse(oldest.since)) / 1000)} for ${oldest.caller}` : "",
    ];
  }), ""));
}
