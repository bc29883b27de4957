// The first page: problems, then the last hour's work, totals and waiting times, and the timeline.
/** @import {Fields, Page} from "./route.js" */
/** @import {Entry, Overview} from "./types.js" */
import { activityCards } from "./activity.js";
import { json } from "./api.js";
import { h } from "./dom.js";
import { isOwnType } from "./entities.js";
import { ago, clock, count, duration, moment, plural, sum } from "./format.js";
import { recentMoves } from "./moves.js";
import { problemsOf, subjectOf, waitItem } from "./problems.js";
import { Resource } from "./resource.js";
import { escapeId, subjectUrl, url, workflowPrefix } from "./route.js";
import { noStep } from "./workflows.js";
import { age, badge, card, empty, facts, heading, link, table } from "./widgets.js";

/** @typedef {{groups: {workflow: string, step?: string, cause: string, rejected?: boolean, runs: number, latest: string}[], partial?: boolean}} Failures */

const maxRows = 6;

/** @param {Failures} failures @param {boolean} all */
const failuresTable = ({ groups, partial }, all) => [
  table(["Cause", "Workflow", "Step", "Runs", "Latest"], groups.slice(0, all ? undefined : maxRows).map(({ workflow, step, cause, rejected, runs, latest }) => [
    link(cause, url("runs", { workflow, status: "failed", cause, step: step ?? noStep, since: "24h" })), workflow, step,
    badge(count(runs) + (partial ? "+" : ""), rejected ? "" : "failed"), age(latest),
  ])),
  !all && groups.length > maxRows && h("p", { class: "pager" }, link(plural(groups.length - maxRows, "more cause", "more causes"), url("overview", { causes: "all" }))),
];

/** A run that has failed with an entity.Error has had an ordinary outcome. @param {Overview} o @param {Resource<Failures>} failures */
function verdict(o, failures) {
  const [problems, groups] = [problemsOf(o).length, failures.read()?.groups];
  if (problems > 0) return badge(plural(problems, "problem", "problems"), "bad");
  if (o.nodes.some((n) => n.error) || failures.error) return badge("Partial data", "warn");
  if (o.unchecked) return h("span", { class: "badge", title: `Not yet checked: ${o.unchecked.join(", ")}` }, "Checking…");
  return groups && (groups.some((g) => !g.rejected) ? badge("Some runs have failed", "warn") : badge("Healthy", "good"));
}

/** @param {Overview} o */
function totals({ nodes, inbox = [], projections = [], lost = [] }) {
  const [types, tasks] = [nodes.flatMap((n) => n.types ?? []), nodes.flatMap((n) => n.tasks ?? [])];
  const oldest = inbox.flatMap((b) => b.oldest ?? []).sort((a, b) => Date.parse(a) - Date.parse(b)).at(0);
  return facts("tiles", {
    "Members up": link(`${nodes.filter((n) => n.status === "Up" && n.reachable).length} of ${nodes.length + lost.length}`, url("cluster")),
    "Active entities": link(count(sum(types.flatMap((t) => t.shards).map((s) => s.numEntities))), url("entities")),
    "Messages in mailboxes": count(sum(types.map((t) => t.queued))),
    "Durable messages due": count(sum(inbox.map((b) => b.pending))),
    "Oldest due message": oldest ? ago(oldest) : "0 s",
    "Work waiting": link(count(sum(tasks.map((t) => t.queued + (t.limited ?? 0) + t.failing))), url("work")),
    "Projection lag": projections.length > 0 && link(duration(Math.max(...projections.map((p) => p.lagSeconds))), url("work")),
  });
}

/** Makes one entry of those in which several nodes report the same within a minute. @param {Entry[]} entries oldest first */
function mergeReports(entries) {
  /** @type {(Entry & {news?: string, nodes: number})[]} */
  const merged = [];
  for (const entry of entries) {
    const news = /^\S+ reports (that .*?)(, after \S+)?$/.exec(entry.text)?.[1];
    const same = news && merged.find((e) => e.news === news && Date.parse(entry.at) - Date.parse(e.at) < 60_000);
    if (same) same.nodes++;
    else merged.push({ ...entry, news, nodes: 1 });
  }
  return merged.map((e) => (e.nodes > 1 ? { ...e, text: e.text.replace(/^\S+ reports/, `${e.nodes} nodes report`) } : e));
}

/** @param {Overview} o */
function timeline(o) {
  const entries = [...mergeReports(o.timeline ?? []), ...recentMoves()].sort((a, b) => Date.parse(a.at) - Date.parse(b.at)).reverse();
  /** @param {string} at */
  const label = (at) => (Date.parse(o.at) - Date.parse(at) < 43_200_000 ? clock(at) : moment(at));
  return card({ id: "timeline", title: "Timeline", note: "members, incidents and operators" },
    entries.length === 0 ? empty("Nothing has happened since these nodes started.") : h("ol", { tabindex: 0, "aria-label": "Timeline" }, ...entries.map((e) =>
      h("li", {}, h("time", { datetime: e.at, title: moment(e.at) }, label(e.at)), h("span", { class: e.warning && "bad" }, e.text)))));
}

/** @param {Overview} o */
function busyEntities(o) {
  const regions = o.nodes.flatMap((node) => (node.types ?? []).map((type) => ({ node, type })));
  const hot = regions.filter((r) => !isOwnType(r.type.name) && !r.type.name.startsWith(workflowPrefix)).flatMap((r) => (r.type.hot ?? []).map((e) => ({ ...r, ...e }))).sort((a, b) => b.perSecond - a.perSecond);
  const slow = regions.flatMap((r) => (r.type.slow ?? []).map((e) => ({ ...r, ...e, seconds: (Date.parse(r.node.at ?? o.at) - Date.parse(e.since)) / 1000 })));
  /** @param {typeof regions[0] & {id: string}} entity */
  const cells = ({ id, type, node }) => [link(id, subjectUrl(type.name, escapeId(id))), type.name, node.address];
  return h("div", { class: "stack" },
    card({ id: "hot", title: "Hot entities", note: "sampled" },
      table(["Entity", "Type", "Node", "Messages/s"], hot.slice(0, maxRows).map((e) => [...cells(e), count(e.perSecond)]), "No entity is busy enough to stand out.")),
    card({ id: "slow", title: "Slow entities" }, table(["Entity", "Type", "Node", "Message", "Running"],
      slow.sort((a, b) => b.seconds - a.seconds).slice(0, maxRows).map((e) => [...cells(e), e.messageType ?? "(starting)", duration(e.seconds)]),
      "No handler has been running for more than a second.")));
}

/** @param {Fields} fields @returns {Page} */
export function overviewPage(fields) {
  /** @type {Resource<Failures>} */
  const failures = new Resource(() => json("failures"), 5);
  return {
    title: "Overview",
    view: (o) => [
      heading({ title: "Overview", status: verdict(o, failures) }),
      problemsOf(o).length > 0 && card({ id: "problems", title: "Problems" }, h("ul", {}, ...problemsOf(o).map((w) => waitItem(w, subjectOf(w))))),
      Boolean(failures.read()?.groups.length || failures.error) && card({ id: "failures", title: "Failed runs", note: "in the last 24 hours" }, failures.show((found) => failuresTable(found, fields.causes === "all"))),
      ...activityCards(o, fields), totals(o), h("div", { class: "columns" }, timeline(o), busyEntities(o)),
    ],
  };
}
