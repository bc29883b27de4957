// Lists what the cluster or an entity waits for, and links each problem to its subject.
/** @import {Overview, Wait} from "./types.js" */
import { remove } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./dom.js";
import { count, hostPort, plural } from "./format.js";
import { query, subjectUrl, url } from "./route.js";
import { age, badge, link } from "./widgets.js";

/** What the buttons on a subject's page are for. These texts replace advice that names a command of the CLI. @type {Record<string, string>} */
const advice = {
  Retry: "remove the cause and then choose Retry", Discard: "choose Discard", Resume: "choose Resume to end the pause",
  Skip: "choose Skip if the cause cannot be removed", Cancel: "remove the cause, or choose Cancel", SetAside: "remove the cause, or choose Set aside on the entity's page",
  Terminate: "deploy the code that the runs need, or choose Terminate", Retire: "join it again, or choose Retire",
  Repair: "deploy a release that can read it, or repair or delete it on its page", EndAttempts: "check what the attempts call, and end them once that answers again",
};

/** Adds the lost members, and the paused projections that have fallen behind, which no node reports. @param {Overview} o @returns {Wait[]} */
export function problemsOf({ problems = [], projections = [], lost = [] }) {
  const paused = projections.filter((p) => p.mode === "paused" && p.unread > 0 && !problems.some((w) => w.about?.type === `projection.${p.name}`));
  return [...problems, ...lost, ...paused.map((p) => ({
    what: "projection", on: [], why: `projection "${p.name}" is paused, with ${plural(p.unread, "unread event", "unread events")}`, act: "resume it",
  }))];
}

/** Returns the page on which a problem can be handled. @param {Wait} wait */
export function subjectOf({ what, about: { type = "", queryId, status } = {} }) {
  const [family, name] = [type.slice(0, type.indexOf(".") + 1), type.slice(type.indexOf(".") + 1)];
  if (what === "dead letters") return url("dead-letters", { type });
  if (family === "task.") return url("work", { task: name });
  if (family === "limit." || ["limit", "task", "projection"].includes(what)) return url("work");
  if (queryId) return subjectUrl(type, queryId);
  if (family === "workflow.") return url("runs", { workflow: name, status });
  return type ? url("entities", { type }) : url("cluster");
}

/** @param {string | undefined} type */
const endButton = (type) => actionButton({
  label: "End attempts", subject: `of ${type}`, danger: true, run: () => remove(`attempts?${query({ type })}`),
  effect: "Each hanging attempt fails as after its timeout, and is retried if its options allow that. It may have had its effect.",
});

/** @param {Wait} wait @param {string} [href] of its subject */
export function waitItem({ what, why, since, on, act, nodes, about: { type, held = 0, actions = [] } = {} }, href) {
  const todo = actions.flatMap((name) => advice[name] ?? []).join(", or ") || act;
  const ordinary = ["pending", "running"].includes(what) || (what === "limit" && !act);
  return h("li", { class: "wait" }, h("div", {}, badge(what, ordinary ? "running" : "bad")),
    h("div", {}, h("p", {}, href ? link(why, href) : why),
      ...on.map((o) => h("p", {}, `Waiting for ${hostPort(o.node)}: ${o.why}`)),
      todo && h("p", { class: "muted" }, `Action: ${todo}`), actions.includes("EndAttempts") && endButton(type)),
    h("small", { title: nodes?.join(", ") }, age(since), held > 0 && h("p", {}, `holds up ${count(held)}`), nodes && h("p", {}, nodes.length > 1 ? `${nodes.length} nodes` : nodes[0])));
}
