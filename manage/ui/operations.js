// What an operator can do to a run, and the fields that each operation takes.
import { h } from "./dom.js";
import { input, select } from "./widgets.js";
import { statuses, unfinished } from "./workflows.js";

/** statuses are those of the runs that it applies to. @typedef {{label: string, effect: string, statuses: string[], danger?: boolean}} Operation */

/** @type {Operation[]} */
export const operations = [
  { label: "Retry now", effect: "Retries the failing steps without waiting for their backoff. They keep their idempotency keys.", statuses: ["failing"] },
  { label: "Retry", effect: "Executes a stalled run again. Its stored steps are not repeated.", statuses: ["stalled"] },
  { label: "Restart", effect: "Executes a run again from a step. The effects of a repeated step or call happen again.", statuses, danger: true },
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
    select("From", "start", [["failed", "the step that has failed"], ["beginning", "the beginning"], ["step", "a named step"]]),
    input("Step", "step", { list: "step-names" }), suggestions("step-names", steps),
  ];
}

/**
 * Names the steps that a restart's preview warns of.
 * @param {Iterable<string>} passedOver @param {Iterable<string>} mayBeUndone @param {Iterable<string>} putBack
 */
export const stepWarnings = (passedOver, mayBeUndone, putBack) => Object.entries({
  "The code has passed over these steps, and may do their work again under other names": [...passedOver],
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
export function formOf({ label }, { reason = "", start, step, includeDiverged = "false", ...rest }) {
  if (label !== "Restart") return { operation: label.replace(" ", ""), reason };
  if (start === "step" && !step) throw new Error("Name the step.");
  const form = { operation: label, needsKeys: "true", includeDiverged, from: start === "step" ? step : "", fromBeginning: String(start === "beginning") };
  const chosen = Object.keys(rest).filter((name) => name.startsWith(keyField));
  const renewed = chosen.filter((name) => rest[name] === "new").map((name) => decodeURIComponent(name.slice(keyField.length)));
  return chosen.length === 0 ? form : { ...form, operation: "RestartWithKeys", newKeys: JSON.stringify(renewed) };
}
