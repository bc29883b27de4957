// Draws the limits of the cluster, and changes them.

/** @import {Overview} from "./api.js" */
/** @import {Action, Run} from "./actions.js" */
import { open } from "./actions.js";
import { messageOf, request } from "./api.js";
import { ago, button, byId, count, render, table } from "./dom.js";

/** @typedef {{numbers: string, paused?: string}} Applied */
/** @typedef {Applied & {declared: string, keys?: (Applied & {key: string})[]}} Status */

const key = byId("limit-key", HTMLInputElement);
const numbers = [...byId("limit-numbers", HTMLElement).querySelectorAll("input")];

/** @param {Overview} o */
export function renderLimits(o) {
  const limits = o.limits ?? [];
  byId("quotas", HTMLElement).hidden = limits.length === 0;
  const rows = limits.map((l) => [
    l.name, l.numbers.join(" or "), count(l.held), count(l.waiting), l.overrides ?? "none",
    button("Manage", () => manageLimit(l.name), { "aria-label": `Manage limit ${l.name}` }),
  ]);
  render("limits", table(["Name", "Numbers", "Permits held", "Waiting", "Overrides", "Actions"], rows, ""));
}

/** @param {string} subject @param {Applied} applied */
const describe = (subject, { numbers, paused }) => `${subject}: ${numbers}${paused ? `, paused for ${ago(paused)}` : ""}`;

/** @param {string} name */
function manageLimit(name) {
  const path = `limits?name=${encodeURIComponent(name)}`;
  for (const input of [key, ...numbers]) input.value = "";
  /** @type {Run} */
  const show = async (headers, say) => {
    /** @type {Status} */
    const status = JSON.parse(await request(path, { headers }));
    const keys = (status.keys ?? []).map((k) => describe(`Key ${k.key}`, k));
    say([`Declared: ${status.declared}`, describe("Whole limit", status), ...keys].join("\n"));
  };
  /** @param {string} operation @param {string} effect @returns {Action} */
  const change = (operation, effect) => ({
    label: operation, effect, fields: operation === "Set" ? ["limit-scope", "limit-numbers"] : ["limit-scope"],
    run: async (headers, say) => {
      const given = numbers.filter((input) => operation === "Set" && input.value !== "");
      const body = new URLSearchParams([["operation", operation], ...given.map((input) => [input.name, input.value])]);
      const scope = key.value === "" ? "" : `&key=${encodeURIComponent(key.value)}`;
      say(messageOf(await request(path + scope, { headers, method: "PUT", body })) ?? "Done");
    },
  });
  open(`Limit ${name}`, path, [
    { label: "Show", effect: "Shows the numbers, the pauses and the changed keys.", run: show },
    change("Pause", "Grants no more permits. Running attempts go on, and other work waits."),
    change("Resume", "Ends a pause. Those of the whole limit and of each key are separate."),
    change("Set", "Changes the numbers that you fill in, until a reset. A key takes only the first two."),
    change("Reset", "Drops the numbers that were set. A pause stays."),
  ]);
}
