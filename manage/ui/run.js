// The page of one run.
/** @import {Action, Job} from "./dialog.js" */
/** @import {Operation} from "./operations.js" */
/** @import {Fields, Page} from "./route.js" */
/** @import {Compensation, Run} from "./types.js" */
import { json, newKey } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./dom.js";
import { count, duration, moment } from "./format.js";
import { differences, fieldsOf, formOf, hasPreview, keyChoices, operations, stepWarnings, suggestions } from "./operations.js";
import { redraw, Resource } from "./resource.js";
import { subjectUrl, unescapeId, url, workflowPrefix } from "./route.js";
import { timeline } from "./steps.js";
import { readSweeps, sweepCard } from "./sweeps.js";
import { tokenNotice } from "./token.js";
import { age, badge, card, errorText, excerpt, facts, heading, input, link, menu, table } from "./widgets.js";
import { changeRun, workflowPath } from "./workflows.js";

/** @typedef {{workflow: string, id: string}} RunId */

const pageSize = 40;

/** The actions that fit a run's status. The others are in a menu. @type {Record<string, string[]>} */
const mainActions = {
  running: ["Cancel"], waiting: ["Cancel"], failing: ["Retry now", "Cancel"], stalled: ["Retry"],
  failed: ["Restart"], cancelled: ["Restart"], terminated: ["Restart", "Restart as cancelled"], succeeded: ["Delete"],
};

/** @param {Run} run */
function mainActionsOf(run) {
  if (!run.ended && (run.held || (run.cancelling && run.status !== "stalled"))) return ["Terminate"];
  const awaitsSignal = statusOf(run) === "waiting" && run.steps.some((s) => s.kind === "signal" && !s.ended);
  return awaitsSignal ? ["Signal", "Cancel"] : mainActions[statusOf(run)] ?? [];
}

/** @param {Run} run */
const statusOf = (run) => (run.failing ? "failing" : run.status);

/** @param {RunId} of @param {Operation} operation @param {Run} [run] @returns {Action} */
function change({ workflow, id }, operation, run) {
  let revision = run?.revision ?? "";
  /** @param {Job} job */
  const preview = async (job) => {
    const answer = await changeRun(workflow, id, { ...formOf(operation, job.values), dryRun: "true" });
    const { repeated = [], accepted, total, resumes, revision: previewed = "" } = answer;
    job.signal.throwIfAborted();
    revision = previewed;
    if (accepted) {
      job.show(h("b", {}, `Differences to accept: ${total}`), ...differences(accepted));
      return operation.label;
    }
    if (resumes) {
      job.show(h("p", { class: "warn" }, resumes), ...stepWarnings(answer));
      return operation.label;
    }
    job.show(h("b", {}, `Completed steps and calls to repeat: ${total}`), h("ul", {}, ...repeated.map((s) => h("li", {}, `${s.kind} ${s.name} ${s.target ?? ""}`))),
      ...stepWarnings(answer), ...keyChoices(repeated.filter((s) => s.key).map((s) => s.name)));
    return operation.label;
  };
  return {
    ...operation, subject: `run ${unescapeId(id)}`, preview: hasPreview(operation) ? preview : undefined,
    fields: () => fieldsOf(operation, run?.steps.map((s) => s.name) ?? []), run: ({ values }) => changeRun(workflow, id, { ...formOf(operation, values), revision }),
  };
}

/** @param {RunId} of @param {Run} run @returns {Action} */
function signal({ workflow, id }, run) {
  const awaited = run.steps.flatMap((s) => (s.kind === "signal" && !s.ended ? s.target ?? [] : []));
  let key = "";
  const fields = () => {
    key = newKey();
    return [
      input("Signal", "signal", { required: true, list: "awaited", value: awaited.at(0) }), suggestions("awaited", awaited),
      h("label", {}, "Value as JSON, unless the signal has none", h("textarea", { name: "value", rows: 4, spellcheck: "false" })),
    ];
  };
  return {
    label: "Signal", subject: `run ${unescapeId(id)}`, effect: "Sends a signal as the application would. The node checks the value against the signal's type.",
    fields, run: ({ values }) => changeRun(workflow, id, { operation: "Signal", ...values, key }),
  };
}

/** @param {RunId} of @param {Run | undefined} run @param {string} error why the run cannot be read */
function buttons(of, run, error) {
  const damaged = error.includes("at sequence number");
  const possible = operations.filter((o) => (run ? o.statuses.includes(statusOf(run)) && o.label !== "Skip" : damaged && o.label === "Delete"));
  const actions = [...(run && !run.ended ? [signal(of, run)] : []), ...possible.map((o) => change(of, o, run))];
  const main = actions.filter((a) => !run || mainActionsOf(run).includes(a.label));
  const others = actions.filter((a) => !main.includes(a));
  return [...main.map((a) => actionButton(a)), others.length > 0 && menu("more", ...others.map((a) => actionButton(a)))];
}

/** @param {RunId} of @param {Run} run */
function divergence(of, run) {
  const text = run.divergence ?? "";
  const hasStalledIt = run.status === "stalled" && (run.error ?? "").includes(text);
  const tools = operations.filter((o) => hasStalledIt && ["Retry", "Skip"].includes(o.label)).map((o) => actionButton(change(of, o, run)));
  const alike = link("Show all stalled runs with this difference.", url("runs", { workflow: of.workflow, status: "stalled", error: text }));
  const advice = hasStalledIt ? ["The run has stopped before any further effect. Remove the cause and choose Retry, or accept the difference with Skip. ", alike]
    : ["Unless a deployment has changed these steps on purpose, check the run for repeated effects."];
  return card({ id: "divergence", title: "The replay has diverged from the stored steps", tools }, h("pre", { class: "failure warn" }, text), h("p", { class: "empty" }, ...advice));
}

const compensationColumns = ["Compensation", "Name", "Idempotency key of the step"];

/** @param {Compensation} c */
const compensationCells = ({ kind, name, key }) => [kind, name, key];

/** Lists what the run and its descendants owe. @param {Run} run */
function owed({ status, owed: own = [], children = [], moreChildren }) {
  if (own.length + children.length === 0 && !moreChildren) return undefined;
  const ofChildren = children.flatMap(({ type, queryId, owed: all = [], error }) => {
    const rows = error ? [["Unknown", errorText(error), ""]] : all.map(compensationCells);
    return rows.map((cells) => [...cells, link(`${type}/${unescapeId(queryId)}`, subjectUrl(type, queryId))]);
  });
  const rows = [...own.map((c) => [...compensationCells(c), "This run"]), ...ofChildren];
  return card({ id: "owed", title: "Compensations owed", note: "they have not run" }, table([...compensationColumns, "Owed by"], rows),
    moreChildren && h("p", { class: "empty" }, "Further children were not read, and may owe compensations too."),
    status === "terminated" && h("p", { class: "empty" }, "To run only these, choose Restart as cancelled. After Restart, the run goes on where it was terminated, with any steps that are left."));
}

/** @param {Run} run */
const skipped = (run) => run.skipped &&
  card({ id: "skipped", title: "Compensations skipped", note: "they never run, so undo these steps yourself" }, table(compensationColumns, run.skipped.map(compensationCells)));

/** @param {RunId} of @param {Run} run */
function summary({ workflow, id }, run) {
  const seconds = (Date.parse(run.ended ?? run.at) - Date.parse(run.started)) / 1000;
  return facts("facts", {
    Started: moment(run.started), Stalled: run.stalled && moment(run.stalled), Ended: run.ended && moment(run.ended),
    [run.ended ? "Took" : "Age"]: duration(Math.max(0, seconds)), Version: String(run.version), Deadline: run.deadline && moment(run.deadline),
    Continued: run.continued === 1 ? "once" : run.continued !== undefined && `${count(run.continued)} times`,
    Parent: run.parent && link(`${run.parent.type}/${unescapeId(run.parent.queryId)}`, subjectUrl(run.parent.type, run.parent.queryId)),
    "Node and waits": link("Why", url("entity", { type: workflowPrefix + workflow, id })),
  });
}

/** @param {Fields} fields @param {Run} run */
function stepPager(fields, run) {
  const [after, total] = [Number(fields.after ?? 0), fields.steps ? run.troubled : run.total];
  const lastPage = Math.max(0, Math.ceil(total / pageSize) - 1) * pageSize;
  const pages = Object.entries({ First: 0, Previous: after - pageSize, Next: after + pageSize, Last: lastPage });
  return h("p", { class: "pager" }, h("small", {}, `Steps ${count(Math.min(after + 1, total))} to ${count(after + run.steps.length)} of ${count(total)}`),
    link(fields.steps ? "All steps" : `Only the ${count(run.troubled)} failed, retried or open`, url("run", { ...fields, after: "", steps: fields.steps ? "" : "troubled" })),
    ...pages.map(([label, to]) => to !== after && to >= 0 && to <= lastPage && link(label, url("run", { ...fields, after: String(to) }))));
}

/** @param {Run} run */
const payloads = ({ input, inputLacksZeros, progress, result, signals, queued }) => h("div", { class: "columns" },
  ...Object.entries({ Input: input, Progress: progress, Result: result }).map(([title, value]) => value &&
    card({ id: title.toLowerCase(), title, note: title === "Input" && inputLacksZeros ? "fields with zero values are not shown" : undefined }, excerpt(value))),
  signals && card({ id: "signals", title: `Signals not taken (${count(queued)})` }, table(["Signal", "Sent", "Value"], signals.map((s) => [s.name, age(s.sent), excerpt(s.value, false)]))));

/** A run's children are terminated in the background, and only then list what they owe. @param {Run} run */
const mayStillStopChildren = (run) => run.status === "terminated" && Date.parse(run.at) - Date.parse(run.ended ?? run.at) < 30_000;

/** @param {Fields} fields @returns {Page} */
export function runPage(fields) {
  const { workflow = "", id = "", after, steps } = fields;
  const of = { workflow, id };
  const stored = new Resource(async () => {
    /** @type {Run} */
    const run = await json(workflowPath(workflow, "run", { id, after, steps, undos: "grouped", limit: String(pageSize) }));
    return { ...run, sweeps: await readSweeps(fields) };
  }, (run) => (run.ended && !mayStillStopChildren(run) ? 30 : 3));
  /** The steps whose details are shown. @type {Set<string>} */
  const open = new Set();
  /** @param {string} step */
  const toggle = (step) => {
    open[open.has(step) ? "delete" : "add"](step);
    redraw();
  };
  const view = () => {
    const run = stored.read();
    const status = run && badge([statusOf(run), run.held && "not executed", run.cancelling && "cancelling"].filter(Boolean).join(", "), run.held ? "warn" : statusOf(run));
    return [
      heading({ title: unescapeId(id), status, parent: link(`Runs / ${workflow}`, url("runs", { workflow })) }, ...buttons(of, run, stored.error)),
      stored.show((run) => [
        summary(of, run), run.error && h("pre", { class: "failure bad" }, run.held && "The run is not executed: ", run.error), run.divergence && divergence(of, run), owed(run), skipped(run),
        card({ id: "steps", title: "Steps", note: count(run.total) }, timeline(run, open, toggle), run.total > pageSize && stepPager(fields, run)),
        run.restarts && card({ id: "restarts", title: "Restarts and retries", note: "newest first" },
          table(["Time", "Status before", "Step", "Error"], run.restarts.map((r) => [moment(r.at), badge(r.status), r.step, errorText(r.error)]))),
        ...run.sweeps.map((sweep) => sweepCard(fields, sweep)), payloads(run),
      ]),
      tokenNotice("The input, results and values"),
    ];
  };
  return { title: `${workflow} ${unescapeId(id)}`, view };
}
