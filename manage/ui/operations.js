// What an operator can do to a run, and the fields that each operation takes.
import { h } from "./dom.js";
import { input, select } from "./widgets.js";
import { statuses, unfinished } from "./workflows.js";

/** statuses are those of the runs that it applies to. @typedef {{label: string, effect: string, statuses: string[], danger?: boolean}} Operation */

/** @type {Operation[]} */
export const operations = [
  { label: "Retry now", effect: "Retries the failing steps without waiting for their backoff. They keep their idempotency keys.", statuses: ["failing"] },
  { label: "Retry", effect: "Executes a stalled run again. Its stored steps are not repeated.", statuses: ["stalled"] },
  { label: "Skip", effect: "Lets a diverged run go on with the current code. It executes the new steps, so a renamed step has its effect again.", statuses: ["stalled"], danger: true },
  { label: "Restart", effect: "Executes a run again from a step. The effects of a repeated step or call happen again. A terminated run goes on where it was.", statuses: statuses.filter((s) => s === "stalled" || !unfinished.includes(s)), danger: true },
  { label: "Restart as cancelled", effect: "Runs only the compensations of a terminated run and of its children. No further step is executed.", statuses: ["terminated"], danger: true },
  { label: "Wake", effect: "Executes a waiting run once, for example after a deployment has removed its wait.", statuses: ["waiting", "failing"] },
  { label: "Cancel", effect: "A run stops after its current steps, and runs its compensations.", statuses: unfinished, danger: true },
  { label: "Terminate", effect: "A run and its children end at once. No compensation runs.", statuses: unfinished, danger: true },
  { label: "Delete", effect: "Terminates a run, and erases its input, results and signals permanently.", statuses, danger: true },
];

/** @param {string} id @param {string[]} values */
export const suggestions = (id, values) => h("datalist", { id }, ...values.map((value) => h("option", { value })));

/** @param {Operation} operation @param {string[]} steps to suggest */
export function fieldsOf({ label }, steps) {
  if (label === "Terminate") return [input("Reason", "reason", { maxlength: 1000 })];
  if (label !== "Restart") return [];
  return [
    select("From", "start", [["failed", "where it has failed or stopped"], ["beginning", "the beginning"], ["step", "a named step"]]),
    input("Step", "step", { list: "step-names" }), suggestions("step-names", steps),
  ];
}

/** @param {Operation} operation */
export const hasPreview = ({ label }) => label.startsWith("Restart") || label === "Skip";

/** The warnings of a skip. @type {Record<string, string>} */
const differenceTexts = {
  "passed over": "The code has not reached these steps. If it has renamed them, it does their work again",
  "cancellation deferred": "The run is cancelled, but it WILL execute the new steps of the code, to get back to its compensations. To avoid that, deploy code that fits the run, and choose Retry. If the code has renamed these steps, it does their work again",
  "may stay uncompensated": "The code has not reached these calls or children. The run is cancelled, so it ends at its first new step, and their effects then stay uncompensated",
  "may stay unfinished": "The code has not reached these steps of a WithoutCancel. The cancelled run executes the new steps before that body, and leaves it unfinished if a new wait or child precedes it",
  changed: "The code passes another recipient or argument to these steps, and gets their stored results",
  "not registered": "The code lacks these compensations, so they will never run",
  "not replayed": "These compensations have ended and have changed since, so later ones may read variables that they leave unset",
  "field ignored": "The code goes on without the data in these fields",
};

const maxNames = 50;

/** Names the differences that a skip accepts. @param {{name: string, warning?: string}[]} accepted */
export const differences = (accepted) => Object.entries(differenceTexts).map(([warning, text]) => {
  const names = [...new Set(accepted.filter((s) => s.warning === warning).map((s) => s.name))];
  const more = names.length > maxNames ? ` and ${names.length - maxNames} more` : "";
  return names.length > 0 && h("p", { class: "warn" }, `${text}: ${names.slice(0, maxNames).join(", ")}${more}`);
});

/**
 * Names the steps that a restart's preview warns of.
 * @param {{mayBeUndone?: Iterable<string>, putBack?: Iterable<string>, passedOver?: Iterable<string>}} steps
 */
export const stepWarnings = ({ mayBeUndone = [], putBack = [], passedOver = [] }) => Object.entries({
  "The outcome of these steps is unknown, and the code no longer reaches them. The run will stall, so that it does not repeat their effects": [...passedOver],
  "These steps are kept, although a compensation may have undone them": [...mayBeUndone],
  "The signals of these waits are put back, so the waits get the same values again": [...putBack],
}).map(([text, names]) => names.length > 0 && h("p", { class: "warn" }, `${text}: ${names.join(", ")}`));

const keyField = "key:";

/** Asks for the keys of the steps in doubt. The dialog cannot be confirmed without them. @param {Iterable<string>} steps */
export const keyChoices = (steps) => [...steps].map((name) =>
  h("label", {}, `The outcome of step ${name} is unknown. Has a compensation undone it?`, h("select", { name: keyField + encodeURIComponent(name), required: true },
    h("option", { value: "" }, "Choose its idempotency key"), h("option", { value: "new" }, "Yes: use a new key, so that it takes effect again"),
    h("option", { value: "same" }, "No: use the same key, so that it does not take effect twice"))));

/** Returns the request for the values of the dialog. @param {Operation} operation @param {Record<string, string>} values @returns {Record<string, string>} */
export function formOf({ label }, { reason = "", start, step, ...rest }) {
  if (label !== "Restart") return { operation: label.replaceAll(" ", ""), reason };
  if (start === "step" && !step) throw new Error("Name the step.");
  const form = { operation: label, from: start === "step" ? step : "", fromBeginning: String(start === "beginning") };
  const chosen = Object.keys(rest).filter((name) => name.startsWith(keyField));
  const renewed = chosen.filter((name) => rest[name] === "new").map((name) => decodeURIComponent(name.slice(keyField.length)));
  return chosen.length === 0 ? form : { ...form, operation: "RestartWithKeys", newKeys: JSON.stringify(renewed) };
}
