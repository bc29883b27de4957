// The table of limits, and their pauses and numbers.
/** @import {BusyKey, Limit} from "./types.js" */
import { json, put } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./dom.js";
import { count } from "./format.js";
import { query } from "./route.js";
import { age, input, row, table } from "./widgets.js";

/** @typedef {{key?: string, numbers: string, paused?: string}} Applied */

const effects = {
  Pause: "Grants no more permits. Running attempts go on, and other work waits.",
  Resume: "Ends a pause. Those of the whole limit and of each key are separate.",
  Set: "Changes the numbers that you fill in, until a reset. A key takes only the first two.",
  Reset: "Drops the numbers that were set. A pause stays.",
};

const numberFields = () => h("div", { class: "filters" },
  input("At once for each key", "perKey", { inputmode: "numeric" }), input("Rate for each key", "keyRate", { placeholder: "such as 60/m" }),
  input("At once over all keys", "total", { inputmode: "numeric" }), input("Rate over all keys", "rate", { placeholder: "such as 10/s" }),
  input("Burst of that rate", "burst", { inputmode: "numeric" }));

/** @param {string} name */
async function currentNumbers(name) {
  /** @type {Applied & {declared: string, keys?: Applied[]}} */
  const status = await json(`limits?${query({ name })}`);
  const applied = [status, ...(status.keys ?? [])].map((a) => [a.key === undefined ? "Whole limit" : `Key ${a.key}`, a.numbers, age(a.paused)]);
  return table(["Scope", "Numbers", "Paused"], [["Declared", status.declared, ""], ...applied]);
}

/** @param {string} name */
const buttons = (name) => Object.entries(effects).map(([label, effect]) => actionButton({
  label, effect, subject: `limit ${name}`,
  fields: async () => [input("Key", "key", { placeholder: "the whole limit" }), label === "Set" && numberFields(), await currentNumbers(name)],
  run: ({ values: { key, ...numbers } }) =>
    put(`limits?${query({ name, key })}`, { operation: label, ...Object.fromEntries(Object.entries(numbers).filter(([, value]) => value !== "")) }),
}));

/** @param {Limit[]} limits */
export const limitTable = (limits) => table(["Name", "Numbers", "Permits held", "Waiting", "Overrides", "Actions"], limits.map((l) => [
  l.name, l.numbers.join(" or "), count(l.held), count(l.waiting), h("span", { class: l.overrides && "warn" }, l.overrides ?? "none"), row(...buttons(l.name)),
]), "No member has joined a limit.");

/** @param {BusyKey[]} keys */
export const keyTable = (keys) => table(["Key", "Limit", "Waiting", "Actions"], keys.map(({ limit, key, queryKey, waiting, paused }) => {
  const label = paused ? "Resume" : "Pause";
  const run = () => put(`limits?${query({ name: limit })}&key=${queryKey}`, { operation: label });
  const refusal = queryKey === undefined ? "The nodes know only the hash of this key until it is used again." : "";
  return [key, limit, count(waiting), actionButton({ label, effect: effects[label], subject: `key ${key} of limit ${limit}`, run }, refusal)];
}));
