// Edits or erases an entity, after a preview. States stay text, because parsing would round 64-bit integers.
/** @import {Action, Job} from "./dialog.js" */
/** @import {EntityId} from "./entity.js" */
/** @import {Stored} from "./types.js" */
import { json, newKey, remove, request } from "./api.js";
import { actionButton } from "./dialog.js";
import { h, visible } from "./dom.js";
import { indent } from "./format.js";
import { query, unescapeId } from "./route.js";
import { access } from "./token.js";
import { excerpt, facts, input, table } from "./widgets.js";

/** Writes a pasted character that reorders text as an escape, which means the same in a JSON string. @param {Event} event */
function escapeInput({ target }) {
  if (!(target instanceof HTMLTextAreaElement)) return;
  for (const { 0: found, index } of [...target.value.matchAll(/\p{Bidi_Control}/gu)].reverse()) target.setRangeText(visible(found), index, index + 1);
}

/** @param {EntityId} of @returns {Action} */
function edit(of) {
  let read = { seq: "0", state: "", key: "" };
  const fields = async () => {
    const [, seq = "0", state = ""] = /^\{"seq":(\d+)(?:,"state":(.*)\}\s*$)?/s.exec(await request(`entity/state?${query(of)}`)) ?? [];
    read = { seq, state, key: newKey() };
    return [h("label", {}, "State", h("textarea", { name: "state", rows: 12, required: true, spellcheck: "false", oninput: escapeInput }, indent(state)))];
  };
  /**
   * Sends a patch. Without a readable state, it replaces the state at its sequence number.
   * @param {Job} job @param {boolean} dry @returns {Promise<{message?: string, changes?: {path: string, from: string, to: string}[]}>}
   */
  const send = async (job, dry) => {
    JSON.parse(job.values.state); // throws unless it is exactly one value
    const body = `{${read.state ? `"base":${read.state}` : `"seq":${read.seq}`},"dryRun":${dry},"state":${job.values.state}}`;
    return json(`entity/state?${query({ ...of, key: read.key })}`, { method: "PUT", body });
  };
  /** @param {Job} job */
  const preview = async (job) => {
    const { changes = [] } = await send(job, true);
    job.show(table(["Field", "Now", "After the repair"], changes.map((c) => [c.path, h("del", {}, c.from), h("ins", {}, c.to)]), "Nothing differs."));
    return changes.length > 0 ? "Repair" : "";
  };
  return {
    label: "Repair", subject: `${of.type} ${unescapeId(of.id)}`, danger: true, needsInput: true, fields, preview, run: (job) => send(job, false),
    effect: "Stores the fields that you change, unless the entity has changed them meanwhile. No method runs.",
  };
}

/** @param {EntityId} of @returns {Action} */
function erase(of) {
  /** @param {unknown[] | undefined} items @param {boolean | undefined} more */
  const amount = (items, more) => `${items?.length ?? 0}${more ? " or more" : ""}`;
  /** @param {Job} job */
  const preview = async ({ show }) => {
    /** @type {Stored} */
    const s = await json(`entity?${query(of)}`);
    const requests = s.tasks?.filter((t) => t.status === "request") ?? [];
    show(facts("facts", {
      Reminders: amount(s.reminders, s.moreReminders), Messages: amount(s.messages, s.moreMessages), "Dead letters": amount(s.deadLetters, s.moreDeadLetters),
      Tasks: amount(s.tasks?.filter((t) => t.status !== "request"), s.moreTasks), "Requests, which remain": requests.length > 0 && amount(requests, s.moreTasks),
    }), s.state ? h("del", {}, s.state.text) : h("p", {}, s.stateError ?? "No state is stored."));
    return "Erase";
  };
  return {
    label: "Erase", subject: `${of.type} ${unescapeId(of.id)}`, danger: true, preview, run: () => remove(`entity?${query(of)}`),
    effect: "Permanently deletes the entity's state, events, reminders, delayed messages and dead letters, and cancels its tasks.",
  };
}

/** @param {EntityId} of @returns {Action} */
export const earlierState = (of) => ({
  label: "Earlier state", subject: `of ${unescapeId(of.id)}`, effect: "Shows the state that an event-sourced entity had at a sequence number.", needsInput: true,
  fields: () => [input("Sequence number", "seq", { inputmode: "numeric", required: true })],
  preview: async ({ values, show }) => {
    show(excerpt({ text: await request(`entity/state?${query({ ...of, seq: values.seq.trim() })}`) }));
    return "";
  },
});

/** @param {EntityId} of */
export function repairButtons(of) {
  const refusal = access.read()?.allowRepairs === false ? "Repairs are disabled on this node; start it with -manage-allow-repairs." : "";
  return [actionButton(edit(of), refusal), actionButton(erase(of), refusal)];
}
