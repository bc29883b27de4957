// The dialog that changes one run, or all that match a filter. A restart and a bulk operation need a dry
// run before they can be confirmed.

/** @import {Job, Summary} from "./bulk.js" */
import * as api from "./api.js";
import { changeRuns, selectRuns } from "./bulk.js";
import { byId, h, plural, render, visible } from "./dom.js";
import { unescapeId } from "./route.js";

const unfinished = ["running", "waiting", "failing", "stalled"];

/** statuses are those of the runs that an operation applies to. @type {Record<string, {effect: string, statuses: string[], danger?: boolean}>} */
export const operations = {
  Retry: { effect: "Executes a stalled run again. Its stored steps are not repeated.", statuses: ["stalled"] },
  Wake: { effect: "Executes a waiting run once, for example after a deployment has removed its wait.", statuses: ["waiting", "failing"] },
  Cancel: { effect: "A run stops after its current steps, and runs its compensations.", statuses: unfinished, danger: true },
  Terminate: { effect: "A run and its children end at once. No compensation runs.", statuses: unfinished, danger: true },
  Restart: { effect: "Executes a run again from a step. The effects of a repeated step or call happen again.", statuses: api.statuses, danger: true },
  Delete: { effect: "Terminates a run, and erases its input, results and signals permanently.", statuses: api.statuses, danger: true },
};

const dialog = byId("change", HTMLDialogElement);
const form = byId("change-form", HTMLFormElement);
const [operation, status, from] = ["operation", "status", "from"].map((id) => byId(`change-${id}`, HTMLSelectElement));
const [prefix, reason, step, token] = ["prefix", "reason", "step", "token"].map((id) => byId(`change-${id}`, HTMLInputElement));
const [dryRun, confirm, stop] = ["dry", "confirm", "stop"].map((id) => byId(`change-${id}`, HTMLButtonElement));
const bar = byId("change-progress", HTMLProgressElement);
const outcome = byId("change-outcome", HTMLElement);
const keys = byId("change-keys", HTMLElement);
const keyChoices = keys.getElementsByTagName("select");

/** queryId is empty for a bulk operation. */
let subject = { name: "", queryId: "", changed: () => {} };
/** The runs of the last dry run, until a field changes. @type {string[] | undefined} */
let planned;
/** @type {AbortController | undefined} */
let running;

/** @param {string} text */
function say(text, bad = false) {
  outcome.textContent = visible(text);
  outcome.classList.toggle("bad", bad);
}

function draw() {
  const { effect, danger } = operations[operation.value];
  const [bulk, restart] = [subject.queryId === "", operation.value === "Restart"];
  /** @param {HTMLInputElement | HTMLSelectElement} field @param {boolean} used */
  const use = (field, used) => {
    field.disabled = !used || running !== undefined;
    if (field.parentElement) field.parentElement.hidden = !used;
  };
  for (const field of [operation, status, prefix]) use(field, bulk);
  use(reason, operation.value === "Terminate");
  use(from, restart);
  use(step, restart && from.value === "step");
  prefix.required = status.value === "";
  render("change-effect", effect);
  render("change-confirm", operation.value, bulk && planned && ` ${plural(planned.length, "run", "runs")}`);
  confirm.classList.toggle("danger", danger === true);
  dryRun.hidden = running !== undefined || !(bulk || restart);
  stop.hidden = running === undefined || !bulk;
  confirm.disabled = running !== undefined || ((bulk || restart) && !planned?.length) || [...keyChoices].some((k) => k.value === "");
}

/** @param {Iterable<string>} steps those whose keys are in doubt */
function askForKeys(steps) {
  keys.replaceChildren(...[...steps].map((name) => {
    const choice = Object.assign(document.createElement("select"), { name });
    choice.append(new Option("Choose its idempotency key", ""), new Option("Yes: use a new key, so that it takes effect again", "new"),
      new Option("No: use the same key, so that it does not take effect twice", "same"));
    return h("label", {}, `The outcome of step ${name} is unknown. Has a compensation undone it?`, choice);
  }));
  keys.hidden = keyChoices.length === 0;
}

/** @returns {Record<string, string>} */
function fields() {
  const restart = operation.value === "Restart";
  const newKeys = keys.hidden ? "" : JSON.stringify([...keyChoices].filter((k) => k.value === "new").map((k) => k.name));
  return {
    operation: newKeys ? "RestartWithKeys" : operation.value, newKeys, needsKeys: "true", reason: reason.value,
    from: restart && from.value === "step" ? step.value : "", fromBeginning: String(restart && from.value === "beginning"),
  };
}

/** @param {Job} job @param {boolean} dry */
async function changeOne({ name, token, signal }, dry) {
  const { queryId } = subject;
  const { message, repeated = [], total } = await api.changeRun(name, queryId, { ...fields(), dryRun: String(dry) }, token);
  if (signal.aborted) return;
  const steps = repeated.map((s) => `  ${s.kind} ${s.name} ${s.target ?? ""}`);
  say([message, ...(total === undefined ? [] : [`Completed steps and calls to repeat: ${total}`]), ...steps].join("\n"));
  if (dry) planned = [queryId];
  if (dry) askForKeys(repeated.filter((s) => s.key).map((s) => s.name));
}

function selectedStatuses() {
  const { statuses } = operations[operation.value];
  if (status.value && !statuses.includes(status.value)) throw new Error(`${operation.value} applies only to runs that are ${statuses.join(", ")}.`);
  if (status.value) return [status.value];
  // A run that has succeeded has no failed step. Running comes again, for runs that have woken meanwhile.
  const wanted = statuses.filter((s) => s !== "succeeded" || operation.value !== "Restart" || from.value !== "failed");
  return statuses.includes("running") ? [...wanted, "running"] : wanted;
}

/** @param {Job} job @param {string[]} ids @param {boolean} dry */
async function changeMany(job, ids, dry) {
  const own = running;
  /** @param {Summary} summary */
  const progress = ({ done, skipped, failed, errors }) => {
    if (own !== running) return;
    Object.assign(bar, { hidden: false, max: ids.length, value: done + skipped + failed });
    say([`${done} of ${ids.length} ${dry ? "checked" : "done"}, ${skipped} skipped, ${failed} failed`, ...errors].join("\n"), failed > 0);
  };
  return changeRuns(job, ids, { ...fields(), dryRun: String(dry), expect: status.value || "any" }, unescapeId, progress);
}

/** @param {Job} job */
async function plan(job) {
  const { ids, more } = await selectRuns(job, selectedStatuses(), prefix.value, (found) => job.signal.aborted || say(`Listing: ${found} so far`));
  const checked = operation.value === "Restart" ? await changeMany(job, ids, true) : undefined;
  if (job.signal.aborted) return;
  say([
    `${plural(ids.length, "run matches", "runs match")}. Nothing was changed.`,
    ...(more ? ["There are more: repeat the operation afterwards, or narrow it with a prefix."] : []),
    ...(checked ? [`Completed steps and calls to repeat: ${checked.repeated}. Runs that cannot be restarted: ${checked.failed}.`, ...checked.errors] : []),
    ...ids.slice(0, 20).map((id) => `  ${unescapeId(id)}`), ...(ids.length > 20 ? ["  …"] : []),
  ].join("\n"));
  bar.hidden = true;
  planned = ids;
  askForKeys(checked?.doubts ?? []);
}

/** @param {boolean} dry */
async function submit(dry) {
  const [{ name, queryId, changed }, ids, own] = [subject, planned ?? [], new AbortController()];
  const job = { name, token: token.value.trim(), signal: own.signal };
  byId("token", HTMLInputElement).value = token.value;
  [planned, running, bar.hidden] = [undefined, own, true];
  if (dry) askForKeys([]);
  say("");
  draw();
  try {
    await (queryId ? changeOne(job, dry) : dry ? plan(job) : changeMany(job, ids, false));
  } catch (error) {
    if (!own.signal.aborted) say(api.reason(error), true);
  }
  if (!dry) changed();
  if (own !== running) return; // the dialog was closed
  if (own.signal.aborted) outcome.append("\nStopped. Repeat the operation for the remaining runs.");
  running = undefined;
  draw();
}

function reset() {
  running?.abort();
  [planned, running, bar.hidden] = [undefined, undefined, true];
  askForKeys([]);
  say("");
  draw();
}

/** @param {string} title @param {string} action @param {typeof subject} about */
function open(title, action, about) {
  subject = about;
  operation.value = action;
  token.value = byId("token", HTMLInputElement).value;
  render("change-title", title);
  reset();
  dialog.showModal();
}

/** @param {string} action @param {string} name @param {string} queryId @param {string[]} steps @param {() => void} changed */
export function changeRun(action, name, queryId, steps, changed) {
  form.reset();
  render("change-steps", ...steps.map((value) => h("option", { value })));
  open(`${action} run ${name} ${unescapeId(queryId)}`, action, { name, queryId, changed });
}

/** @param {{name: string, status: string, prefix: string}} filter @param {() => void} changed */
export function changeMatching(filter, changed) {
  form.reset();
  render("change-steps");
  [status.value, prefix.value] = [filter.status, filter.prefix];
  const action = Object.keys(operations).find((name) => operations[name].statuses.includes(filter.status)) ?? "Restart";
  open(`Runs of ${filter.name}`, action, { name: filter.name, queryId: "", changed });
}

operation.append(...Object.keys(operations).map((name) => new Option(name)));
status.append(...api.statuses.map((name) => new Option(name)));
keys.oninput = (event) => {
  event.stopPropagation();
  draw();
};
form.oninput = (event) => event.target === token || reset();
form.onsubmit = (event) => {
  event.preventDefault();
  const needsPlan = subject.queryId === "" || operation.value === "Restart";
  if (!running) submit(needsPlan && event.submitter !== confirm);
};
stop.onclick = () => running?.abort();
byId("change-close", HTMLElement).onclick = () => dialog.close();
dialog.onclose = () => dialog.open || reset();
