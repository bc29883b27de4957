// The sweeps of a run, with their failed items.
/** @import {Fields} from "./route.js" */
/** @import {Sweep} from "./types.js" */
import { json, put } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./dom.js";
import { count } from "./format.js";
import { url } from "./route.js";
import { badge, card, errorText, excerpt, link, row, table } from "./widgets.js";
import { workflowPath } from "./workflows.js";

const effects = { Retry: "Gives the items a new set of attempts, with the same keys.", Skip: "Drops the items. They count neither as successes nor as errors." };

/** Reads the items of the sweep that the URL names, or else of the first that has failures. @param {Fields} fields @returns {Promise<Sweep[]>} */
export async function readSweeps({ workflow = "", id, sweep, item }) {
  /** @type {{sweeps: Sweep[]}} */
  const { sweeps } = await json(workflowPath(workflow, "items", { id, sweep, after: item, limit: "20" }));
  const troubled = sweeps.find((s) => s.failed + s.failing > 0)?.name;
  return troubled && !sweep ? readSweeps({ workflow, id, sweep: troubled }) : sweeps;
}

/** @param {Fields} fields of the run's page @param {Sweep} sweep */
export function sweepCard(fields, { name, taken, succeeded, failing, failed, skipped, items, next }) {
  /** @param {string} numbers @param {string} subject */
  const buttons = (numbers, subject) => Object.entries(effects).map(([label, effect]) => actionButton({
    label, subject, effect, danger: label === "Skip",
    run: () => put(workflowPath(fields.workflow ?? "", "items", { id: fields.id }), { operation: label, sweep: name, items: numbers }),
  }));
  const counts = Object.entries({ succeeded, failing, failed, skipped }).map(([status, n]) => n > 0 && badge(`${count(n)} ${status}`, status));
  const troubled = failed + failing > 0;
  const rows = items.map((i) => [
    String(i.number), badge(i.gaveUp ? "failed" : "failing"), excerpt(i.value, false), count(i.attempts), errorText(i.error), row(...buttons(String(i.number), `item ${i.number}`)),
  ]);
  return card({ id: `sweep-${name}`, title: `Sweep ${name}`, note: `${count(taken)} items`, tools: [...counts, troubled && h("small", {}, "All failed items:"), ...(troubled ? buttons("all", "all failed items") : [])] },
    rows.length > 0 && table(["Item", "Status", "Value", "Attempts", "Error", "Actions"], rows),
    h("p", { class: "pager" }, troubled && (rows.length === 0 || fields.item) && link("First failed items", url("run", { ...fields, sweep: name, item: "" })),
      next !== undefined && link("Next items", url("run", { ...fields, sweep: name, item: String(next) }))));
}
