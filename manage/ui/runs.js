// The list of a workflow's runs, newest first, with its filters and bulk actions.
/** @import {Fields, Page} from "./route.js" */
/** @import {Workflow} from "./types.js" */
import { bulkButtons } from "./bulk.js";
import { h } from "./dom.js";
import { count, firstLine, localTime, moment } from "./format.js";
import { Resource } from "./resource.js";
import { url } from "./route.js";
import { age, badge, card, chip, empty, filters, heading, input, link, pager, select, table, tabs } from "./widgets.js";
import { findRuns, listWorkflows, noStep, statuses } from "./workflows.js";

const maxCount = 1000; // at which the node stops counting
const pageSize = 25;
const periods = [["", "Any time"], ["15m", "Last 15 minutes"], ["1h", "Last hour"], ["24h", "Last 24 hours"], ["168h", "Last 7 days"]];

const workflows = new Resource(listWorkflows, 5);

/** @param {Fields} fields @param {Workflow | undefined} counts */
function statusTabs(fields, counts) {
  return tabs("Status", ["", ...statuses].map((status) => {
    const runs = counts?.runs[status] ?? 0;
    const content = [status || "all", runs > 0 && badge(count(runs) + (runs >= maxCount ? "+" : ""), status)];
    return { href: url("runs", { ...fields, status, after: "" }), current: status === (fields.status ?? ""), content };
  }));
}

/** @param {Fields} fields @param {string[]} names of the workflows */
function filterForm({ workflow, status, cause, step, prefix, error, since = "", until = "" }, names) {
  const exact = until !== "" || since.includes("T");
  /** @param {string} time */
  const local = (time) => time.includes("T") && localTime(time).replace(" ", "T");
  /** @param {string | undefined} time */
  const universal = (time) => time && new Date(time).toISOString();
  /** @param {Record<string, string>} values */
  const urlOf = ({ period, from, to, ...rest }) => {
    const times = period === "exact" ? { since: universal(from ?? new Date(Date.now() - 3_600_000).toISOString()), until: universal(to) } : { since: period };
    return url("runs", { ...rest, status, ...(rest.workflow === workflow && { cause, step }), ...times });
  };
  const other = exact || periods.some(([value]) => value === since) ? [] : [[since, `Last ${since}`]];
  return filters(urlOf,
    select("Workflow", "workflow", names, workflow), input("ID begins with", "prefix", { value: prefix }), input("Error contains", "error", { value: error }),
    select("Time of the status", "period", [...periods, ...other, ["exact", "Between…"]], exact ? "exact" : since),
    exact && input("From", "from", { type: "datetime-local", step: 1, value: local(since) }),
    exact && input("Until", "to", { type: "datetime-local", step: 1, value: local(until) }));
}

/** @param {Fields} fields @param {Awaited<ReturnType<typeof findRuns>>} page */
const runTable = (fields, { items, next }) => [
  table(["Run", "Status", "Error", "Started", "Status since"], items.map((r) => [
    link(r.id, url("run", { workflow: fields.workflow, id: r.queryId })), badge(r.status),
    r.error && h("a", { class: "error-text", title: "Show all runs with this cause", href: url("runs", { ...fields, status: r.status, cause: r.cause, step: r.step ?? noStep, after: "" }) }, firstLine(r.error)),
    r.started && h("time", {}, moment(r.started)), age(r.since),
  ]), next ? "No match so far. The next page searches older runs." : "No run matches."),
  pager("runs", fields, next),
];

/** @param {Fields} given @returns {Page} */
export function runsPage(given) {
  const { status, prefix, error, cause, step, since, until, after } = given;
  const filter = { status, prefix, error, cause, step, since, until };
  let workflow = given.workflow ?? "";
  const runs = new Resource(() => findRuns(workflow, filter, pageSize, after), error || cause || prefix ? 15 : 5);
  const view = () => {
    const all = workflows.read() ?? [];
    workflow ||= (all.find((w) => w.undeclared || w.runs.stalled + w.runs.failing > 0) ?? all.at(0))?.name ?? "";
    if (!workflow) return [heading({ title: "Runs" }), workflows.show(() => [empty("This node has joined no workflow.")])];
    const [fields, counts] = [{ workflow, ...filter, after }, all.find((w) => w.name === workflow)];
    return [
      heading({ title: "Runs" }), filterForm(fields, [...new Set([...all.map((w) => w.name), workflow])]), statusTabs(fields, counts),
      cause && chip(`Cause: ${cause}${step && step !== noStep ? `, in step ${step}` : ""}`, url("runs", { ...fields, cause: "", step: "", after: "" })),
      counts?.undeclared && h("p", { class: "notice bad" }, "No member declares this workflow. Declare it again, or terminate its runs."),
      card({ id: "runs", title: workflow, note: "newest first", tools: counts ? bulkButtons(workflow, filter) : [] }, runs.show((page) => runTable(fields, page))),
    ];
  };
  return { title: "Runs", view };
}
