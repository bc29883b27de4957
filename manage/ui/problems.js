// Lists what the cluster or an entity waits for, and links each problem to its subject.
/** @import {Overview, Wait} from "./types.js" */
import { remove } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./dom.js";
import { count, hostPort, plural } from "./format.js";
import { query, subjectUrl, unescapeId, url } from "./route.js";
import { age, badge } from "./widgets.js";

/** What the buttons on a subject's page are for. These texts replace advice that names a command of the CLI. @type {Record<string, string>} */
const advice = {
  Retry: "remove the cause and then choose Retry", Discard: "choose Discard", Resume: "choose Resume to end the pause",
  Skip: "choose Skip if the cause cannot be removed", Cancel: "remove the cause, or choose Cancel", SetAside: "remove the cause, or choose Set aside on the entity's page",
  Terminate: "deploy the code that the runs need, or choose Terminate", Retire: "join it again, or choose Retire",
  Repair: "deploy a release that can read it, or repair or delete it on its page", EndAttempts: "check what the attempts call, and end them once that answers again",
};

/** The titles of problems by their kind. "%" stands for the subject. @type {Record<string, string>} */
const titles = {
  failing: "% is failing", slow: "% is too slow", refusing: "% refuses nearly everything", overload: "% is overloaded", hanging: "% has hanging attempts",
  "dead letters": "% has dead letters", "stalled run": "% has stalled runs", "undeclared workflow": "% is not declared",
  limit: "% holds up work", commit: "% cannot commit", handler: "% is stuck in a method", unreadable: "% cannot be read", "unknown field": "% has unknown fields",
  store: "The database is not available", "database rewound": "The database has lost commits", "old transaction": "An old transaction blocks vacuum",
  inbox: "Durable messages are held up", projection: "A projection is held up", host: "Shards wait for a node", member: "A member needs attention",
  "lost member": "A member was lost", convergence: "The members do not agree", "two clusters": "There are two clusters", pause: "A node is paused",
  crashes: "Members keep crashing", snapshot: "% is too large for a snapshot", feed: "% has late events", "protected field": "% lacks a field",
};

/** The kinds of problems that come from the record of outcomes. Their group is the label of the work. */
const outcomeKinds = ["failing", "slow", "refusing"];

/** @param {Wait} wait */
function titleOf({ what, about: { type = "", queryId = "", status, group = "" } = {} }) {
  const owner = type ? type.replace(/^(?:(workflow|task|limit|projection)\.)?/, (_, family) => `${family ?? "type"} `) : "some work";
  const subject = outcomeKinds.includes(what) ? group.replace(/^run /, "workflow ") : group.startsWith("mailbox ") ? `entity ${type}/${unescapeId(queryId)}` : owner;
  const pattern = titles[status === "failing" ? status : what] ?? (type ? "% is held up" : `${what} needs attention`);
  return pattern.replace("%", () => subject).replace(/^./, (first) => first.toUpperCase());
}

/** Adds the lost members, and the paused projections that have fallen behind, which no node reports. @param {Overview} o @returns {Wait[]} */
export function problemsOf({ problems = [], projections = [], lost = [] }) {
  const paused = projections.filter((p) => p.mode === "paused" && p.unread > 0 && !problems.some((w) => w.about?.type === `projection.${p.name}`));
  return [...problems, ...lost, ...paused.map((p) => ({
    what: "projection", on: [], why: `projection "${p.name}" is paused, with ${plural(p.unread, "unread event", "unread events")}`, act: "resume it",
  }))];
}

/** Returns the page on which a problem can be handled. @param {Wait} wait */
export function subjectOf({ what, about: { type = "", queryId, status, group } = {} }) {
  const [family, name] = [type.slice(0, type.indexOf(".") + 1), type.slice(type.indexOf(".") + 1)];
  if (outcomeKinds.includes(what) && group) return url("activity", { name: group });
  if (what === "dead letters") return url("dead-letters", { type });
  if (family === "task.") return url("work", { task: name });
  if (family === "limit." || ["limit", "task", "projection"].includes(what)) return url("work");
  if (queryId) return subjectUrl(type, queryId);
  if (family === "workflow.") return url("runs", { workflow: name, status, cause: /^cause (.*)/s.exec(group ?? "")?.[1] });
  return type ? url("entities", { type }) : url("cluster");
}

/** @param {string | undefined} type */
const endButton = (type) => actionButton({
  label: "End attempts", subject: `of ${type}`, danger: true, run: () => remove(`attempts?${query({ type })}`),
  effect: "Each hanging attempt fails as after its timeout, and is retried if its options allow that. It may have had its effect.",
});

/** @param {Wait} wait @param {string} [href] of its subject */
export function waitItem(wait, href) {
  const { what, why, since, on, act, nodes, about: { type, held = 0, group, actions = [] } = {} } = wait;
  const cause = why.startsWith(`${group}: `) ? why.slice(`${group}: `.length) : why;
  const todo = actions.flatMap((name) => advice[name] ?? []).join(", or ") || act;
  const ordinary = ["pending", "running"].includes(what) || (what === "limit" && !act);
  return h("li", { class: "wait" }, h("div", {}, badge(what, ordinary ? "running" : "bad")),
    h("div", {}, href ? h("a", { href, class: "problem" }, h("h3", {}, titleOf(wait)), h("p", {}, cause)) : h("p", {}, why),
      ...on.map((o) => h("p", {}, `Waiting for ${hostPort(o.node)}: ${o.why}`)),
      todo && h("p", { class: "muted" }, `Action: ${todo}`), actions.includes("EndAttempts") && endButton(type)),
    h("small", { title: nodes?.join(", ") }, age(since), held > 0 && h("p", {}, `holds up ${count(held)}`), nodes && h("p", {}, nodes.length > 1 ? `${nodes.length} nodes` : nodes[0])));
}
