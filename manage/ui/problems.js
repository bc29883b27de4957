// Lists what the cluster or an entity waits for, and links each problem to its subject.
/** @import {Overview, Wait} from "./types.js" */
import { h } from "./dom.js";
import { hostPort, plural } from "./format.js";
import { escapeId, subjectUrl, url } from "./route.js";
import { age, badge, link } from "./widgets.js";

/** Adds the paused projections that have fallen behind, which no node reports. @param {Overview} o @returns {Wait[]} */
export function problemsOf({ problems = [], projections = [] }) {
  const paused = projections.filter((p) => p.mode === "paused" && p.unread > 0 && !problems.some((w) => w.what === "projection" && w.why.includes(p.name)));
  return [...problems, ...paused.map((p) => ({
    what: "projection", on: [], why: `projection "${p.name}" is paused, with ${plural(p.unread, "unread event", "unread events")}`, act: "resume it",
  }))];
}

/** Finds the first entity that a text names as type/ID or as type "ID". @param {string} text @param {string[]} types */
function entityIn(text, types) {
  const found = [...text.matchAll(/([\w.-]+)(?:\/([^\s,;:"]+)|[ /]"([^"\\]+)")/g)].find(([, type]) => types.includes(type));
  return found && subjectUrl(found[1], escapeId(found[2] ?? found[3]));
}

/** Returns the page on which a problem can be handled. A wait names its subject only in its text. @param {Wait} wait @param {string[]} types */
export function subjectOf({ what, why }, types) {
  /** @param {string} word */
  const named = (word) => new RegExp(`\\b${word} "([^"\\\\]+)"`).exec(why)?.[1];
  const [workflow, type, first] = [named("workflow"), named("type"), named("(?:oldest is for|first is)")];
  if (what === "dead letters") return url("dead-letters", { type });
  if (["limit", "task", "projection"].includes(what)) return url("work", { task: what === "task" ? named("tasks") : "" });
  if (what === "index") return url("entities");
  if (workflow && what === "stalled run") return url("runs", { workflow, status: "stalled" });
  if (workflow && why.includes("are failing")) return url("runs", { workflow, status: "failing" });
  if (workflow) return first && what !== "undeclared workflow" ? url("run", { workflow, id: escapeId(first) }) : url("runs", { workflow });
  if (type && first) return subjectUrl(type, escapeId(first));
  return entityIn(why, types) ?? (type ? url("entities", { type }) : url("cluster"));
}

/** @param {Wait} wait @param {string} [href] of its subject */
export function waitItem({ what, why, since, on, act, nodes }, href) {
  const ordinary = ["pending", "running"].includes(what) || (what === "limit" && !act);
  return h("li", { class: "wait" }, h("div", {}, badge(what, ordinary ? "running" : "bad")),
    h("div", {}, h("p", {}, href ? link(why, href) : why),
      ...on.map((o) => h("p", {}, `Waiting for ${hostPort(o.node)}: ${o.why}`)),
      act && h("p", { class: "muted" }, `Action: ${act}`)),
    h("small", { title: nodes?.join(", ") }, age(since), nodes && h("p", {}, nodes.length > 1 ? `${nodes.length} nodes` : nodes[0])));
}
