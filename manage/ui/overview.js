// The first page: problems, then rates and waiting times, and the timeline.
/** @import {Page} from "./route.js" */
/** @import {Overview} from "./types.js" */
import { charts } from "./charts.js";
import { h } from "./dom.js";
import { typesOf } from "./entities.js";
import { ago, clock, count, duration, moment, plural, sum } from "./format.js";
import { recentMoves } from "./moves.js";
import { problemsOf, subjectOf, waitItem } from "./problems.js";
import { Resource } from "./resource.js";
import { escapeId, subjectUrl, url } from "./route.js";
import { findRuns, listWorkflows } from "./workflows.js";
import { age, badge, card, empty, facts, heading, link, table } from "./widgets.js";

/** @typedef {{workflow: string, cause: string, runs: number, partial: boolean, latest: string}} Failures */

const maxRows = 6;
const period = "24h";

/** Groups the latest failed runs of each workflow by their cause. */
async function readFailures() {
  /** @type {Map<string, Failures>} */
  const groups = new Map();
  for (const { name: workflow } of (await listWorkflows()).filter((w) => w.runs.failed > 0)) {
    const { items, next } = await findRuns(workflow, { status: "failed", since: period }, 500);
    for (const { cause = "", since } of items) {
      const group = groups.get(`${workflow} ${cause}`) ?? { workflow, cause, runs: 0, partial: next !== "", latest: since };
      groups.set(`${workflow} ${cause}`, { ...group, runs: group.runs + 1 });
    }
  }
  return [...groups.values()].sort((a, b) => b.runs - a.runs);
}

/** @param {Failures[]} groups */
const failuresTable = (groups) => [
  table(["Cause", "Workflow", "Runs", "Latest"], groups.slice(0, maxRows).map(({ workflow, cause, runs, partial, latest }) => [
    link(cause || "Unknown", url("runs", { workflow, status: "failed", cause, since: period })), workflow, badge(count(runs) + (partial ? "+" : ""), "failed"), age(latest),
  ])),
  groups.length > maxRows && h("p", { class: "pager" }, link(`${count(groups.length - maxRows)} more causes`, url("runs", { workflow: groups[maxRows].workflow, status: "failed" }))),
];

/** A failed run may be an ordinary outcome, so it is no problem, but the cluster is not called healthy either. @param {Overview} o @param {Resource<Failures[]>} failures */
function verdict(o, failures) {
  const [problems, groups] = [problemsOf(o).length, failures.read()];
  if (problems > 0) return badge(plural(problems, "problem", "problems"), "bad");
  if (o.nodes.some((n) => n.error) || failures.error) return badge("Partial data", "warn");
  return groups && (groups.length > 0 ? badge("Some runs have failed", "warn") : badge("Healthy", "good"));
}

/** @param {Overview} o */
function totals({ nodes, inbox = [], projections = [] }) {
  const [types, tasks] = [nodes.flatMap((n) => n.types ?? []), nodes.flatMap((n) => n.tasks ?? [])];
  const oldest = inbox.flatMap((b) => b.oldest ?? []).sort((a, b) => Date.parse(a) - Date.parse(b)).at(0);
  return facts("tiles", {
    "Members up": link(`${nodes.filter((n) => n.status === "Up" && n.reachable).length} of ${nodes.length}`, url("cluster")),
    "Active entities": link(count(sum(types.flatMap((t) => t.shards).map((s) => s.numEntities))), url("entities")),
    "Messages in mailboxes": count(sum(types.map((t) => t.queued))),
    "Durable messages due": count(sum(inbox.map((b) => b.pending))),
    "Oldest due message": oldest ? ago(oldest) : "0 s",
    "Work waiting": link(count(sum(tasks.map((t) => t.queued + (t.limited ?? 0) + t.failing))), url("work")),
    "Projection lag": projections.length > 0 && link(duration(Math.max(...projections.map((p) => p.lagSeconds))), url("work")),
  });
}

/** @param {Overview} o */
function timeline(o) {
  const entries = [...(o.timeline ?? []), ...recentMoves()].sort((a, b) => Date.parse(a.at) - Date.parse(b.at)).reverse();
  /** @param {string} at */
  const label = (at) => (Date.parse(o.at) - Date.parse(at) < 43_200_000 ? clock(at) : moment(at));
  return card({ id: "timeline", title: "Timeline", note: "members, outages and operators" },
    entries.length === 0 ? empty("Nothing has happened since these nodes started.") : h("ol", { tabindex: 0, "aria-label": "Timeline" }, ...entries.map((e) =>
      h("li", {}, h("time", { datetime: e.at, title: moment(e.at) }, label(e.at)), h("span", { class: e.warning && "bad" }, e.text)))));
}

/** @param {Overview} o */
function busyEntities(o) {
  const regions = o.nodes.flatMap((node) => (node.types ?? []).map((type) => ({ node, type })));
  const hot = regions.flatMap((r) => (r.type.hot ?? []).map((e) => ({ ...r, ...e }))).sort((a, b) => b.perSecond - a.perSecond);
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

/** @returns {Page} */
export function overviewPage() {
  const failures = new Resource(readFailures, 20);
  return {
    title: "Overview",
    view: (o) => [
      heading({ title: "Overview", status: verdict(o, failures) }),
      problemsOf(o).length > 0 && card({ id: "problems", title: "Problems" }, h("ul", {}, ...problemsOf(o).map((w) => waitItem(w, subjectOf(w, typesOf(o)))))),
      Boolean(failures.read()?.length || failures.error) && card({ id: "failures", title: "Failed runs", note: "in the last 24 hours" }, failures.show(failuresTable)),
      totals(o), charts(o), h("div", { class: "columns" }, timeline(o), busyEntities(o)),
    ],
  };
}
