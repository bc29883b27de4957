// Changes all runs that match a filter, with one request for each.
/** @import {Action, Job} from "./dialog.js" */
/** @import {Operation} from "./operations.js" */
/** @import {Fields} from "./route.js" */
import { reason, Refused } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./dom.js";
import { count, plural } from "./format.js";
import { differences, fieldsOf, formOf, hasPreview, keyChoices, operations, stepWarnings } from "./operations.js";
import { unescapeId } from "./route.js";
import { facts } from "./widgets.js";
import { changeRun, findRuns } from "./workflows.js";

/**
 * @typedef {Map<string, string>} Revisions of runs, by their escaped IDs
 * @typedef {{done: Revisions, leftAlone: number, failed: number, repeated: number, doubts: Set<string>, accepted: Map<string, {name: string, warning?: string}>,
 *   mayBeUndone: Set<string>, putBack: Set<string>, passedOver: Set<string>, resumes: Set<string>,
 *   errors: Map<string, {first: string, runs: number}>}} Summary
 */

const maxSelected = 100_000;
const maxBytes = 32 << 20;
const maxShown = 8;
const parallel = 4;

/**
 * Returns the matching runs. They are all known before the first change, so that an
 * operation ends, and changes a run once, even if that puts the run back into a list.
 * @param {Job} job @param {string} workflow @param {Fields} filter @param {string[]} statuses
 */
async function selectRuns({ signal, show }, workflow, filter, statuses) {
  /** @type {Revisions} */
  const ids = new Map();
  let [bytes, after] = [0, ""];
  do {
    signal.throwIfAborted();
    show(`Searching: ${count(ids.size)} so far`);
    const { items, next } = await findRuns(workflow, filter, Math.min(1000, maxSelected - ids.size), after);
    for (const { queryId, revision = "" } of items.filter((r) => statuses.includes(r.status))) {
      bytes += queryId.length;
      ids.set(queryId, revision);
    }
    after = next;
  } while (after && ids.size < maxSelected && bytes < maxBytes);
  return { ids, more: after !== "" };
}

/** @param {Summary} summary */
const errorList = ({ errors }) =>
  [...errors].map(([text, { first, runs }]) => h("p", { class: "bad" }, `${unescapeId(first)}${runs > 1 ? ` and ${count(runs - 1)} more` : ""}: ${text}`));

/** @param {Summary} summary */
const leftAloneNote = ({ leftAlone }) => leftAlone > 0 &&
  h("p", { class: "warn" }, `${plural(leftAlone, "run was left alone, because it has", "runs were left alone, because they have")} changed since the search.`);

/** Returns what a preview has found besides the number of runs. @param {Summary} checked */
const findings = (checked) => [
  leftAloneNote(checked), ...errorList(checked), ...[...checked.resumes].map((text) => h("p", { class: "warn" }, `Terminated runs: ${text}`)),
  ...differences([...checked.accepted.values()]), ...stepWarnings(checked), ...keyChoices(checked.doubts),
];

/** @param {Summary} summary @param {string} id @param {unknown} error */
function addFailure(summary, id, error) {
  const { first, runs } = summary.errors.get(reason(error)) ?? { first: id, runs: 0 };
  summary.failed++;
  if (runs > 0 || summary.errors.size < maxShown) summary.errors.set(reason(error), { first, runs: runs + 1 });
}

/**
 * Goes on after one run's refusal. It stops if the job is aborted, or if the node does not answer or refuses the token.
 * @param {Job} job @param {string} workflow @param {Revisions} ids @param {Record<string, string>} form
 */
async function changeRuns({ signal, show }, workflow, ids, form) {
  /** @type {Summary} */
  const summary = {
    done: new Map(), leftAlone: 0, failed: 0, repeated: 0, doubts: new Set(), accepted: new Map(),
    mayBeUndone: new Set(), putBack: new Set(), passedOver: new Set(), resumes: new Set(), errors: new Map(),
  };
  const remaining = ids.entries();
  let stopped = false;
  const work = async () => {
    for (const [id, shown] of remaining) {
      if (signal.aborted || stopped) return;
      try {
        const answer = await changeRun(workflow, id, { ...form, revision: shown });
        const { total = 0, repeated = [], accepted = [], mayBeUndone = [], putBack = [], passedOver = [], resumes, revision = shown } = answer;
        for (const s of repeated) if (s.key) summary.doubts.add(s.name);
        for (const { name, warning } of accepted) summary.accepted.set(`${warning} ${name}`, { name, warning });
        for (const name of mayBeUndone) summary.mayBeUndone.add(name);
        for (const name of putBack) summary.putBack.add(name);
        for (const name of passedOver) summary.passedOver.add(name);
        if (resumes) summary.resumes.add(resumes);
        summary.done.set(id, revision);
        summary.repeated += total;
      } catch (error) {
        stopped ||= !(error instanceof Refused);
        if (error instanceof Refused && error.status === 412) summary.leftAlone++;
        else addFailure(summary, id, error);
      }
      const { done, leftAlone, failed } = summary;
      show(h("progress", { "aria-label": "Progress", max: ids.size, value: done.size + leftAlone + failed }),
        h("p", {}, `${done.size} of ${ids.size} ${form.dryRun ? "checked" : "done"}, ${failed} failed`), leftAloneNote(summary),
        ...errorList(summary), stopped && h("p", {}, "Stopped. Repeat the action for the remaining runs."));
    }
  };
  await Promise.all(Array.from({ length: parallel }, work));
  return summary;
}

/** @param {string} workflow @param {Fields} filter @param {Operation} operation @returns {Action} */
function bulkAction(workflow, filter, operation) {
  const { label, effect, danger, statuses } = operation;
  /** @type {Revisions} */
  let planned = new Map();
  /** @param {Job} job */
  const form = ({ values }) => ({ ...formOf(operation, values), expect: filter.status ?? "any" });
  /** @param {Job} job */
  const preview = async (job) => {
    const { ids, more } = await selectRuns(job, workflow, filter, statuses);
    const checked = hasPreview(operation) ? await changeRuns(job, workflow, ids, { ...form(job), dryRun: "true" }) : undefined;
    job.signal.throwIfAborted();
    planned = checked?.done ?? ids;
    job.show(h("b", {}, `${plural(ids.size, "run matches", "runs match")}. Nothing has been changed yet.`),
      h("p", { class: "muted" }, [...ids.keys()].slice(0, maxShown).map(unescapeId).join(", "), ids.size > maxShown && ", …"),
      more && h("p", { class: "warn" }, "There are more: repeat the action afterwards, or narrow the filter."),
      checked && h("p", {}, label === "Skip" ? `${count(planned.size)} can go on with the current code.`
        : `${count(planned.size)} can be restarted from there. Completed steps and calls to repeat: ${count(checked.repeated)}.`),
      ...(checked ? findings(checked) : []));
    return planned.size > 0 ? `${label} ${plural(planned.size, "run", "runs")}` : "";
  };
  return {
    label, danger, preview, subject: `matching runs of ${workflow}`, effect: `${effect} Closing this dialog stops the action.`,
    fields: () => [facts("facts", filter), ...fieldsOf(operation, [])],
    run: async (job) => void (await changeRuns(job, workflow, planned, form(job))),
  };
}

/** @param {string} workflow @param {Fields} filter */
export function bulkButtons(workflow, filter) {
  if (!Object.values(filter).some(Boolean)) return [h("small", {}, "Choose a status or a filter to change runs in bulk.")];
  const possible = operations.filter(({ statuses }) => !filter.status || statuses.includes(filter.status));
  return [h("small", {}, "All matching runs:"), ...possible.map((operation) => actionButton(bulkAction(workflow, filter, operation)))];
}
