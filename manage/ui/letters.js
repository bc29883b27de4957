// The page of dead letters: their groups, and a page of single ones.
/** @import {Job} from "./dialog.js" */
/** @import {Fields, Page} from "./route.js" */
/** @import {DeadLetter, LetterGroup} from "./types.js" */
import { collect, put } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./dom.js";
import { count, moment, plural } from "./format.js";
import { Resource } from "./resource.js";
import { escapeId, query, subjectUrl, unescapeId, url } from "./route.js";
import { tokenNotice } from "./token.js";
import { age, badge, card, chip, errorText, excerpt, facts, filters, heading, input, link, pager, row, table } from "./widgets.js";

const maxGroups = 20;
const effects = { Retry: "A retried message goes to the end of its entity's inbox.", Discard: "A discarded message is deleted permanently." };

/** @param {DeadLetter[]} letters */
export const letterTable = (letters, none = "") => table(["Entity", "Method", "Argument", "Error", "Failed", "Actions"], letters.map((d) => [
  link(`${d.type}/${d.entity}`, subjectUrl(d.type, d.queryId)), d.method, excerpt(d.argument, false), errorText(d.error), age(d.failed),
  row(...Object.entries(effects).map(([label, effect]) => actionButton({
    label, effect, subject: `dead letter ${d.id}`, danger: label === "Discard", run: () => put(`dead-letters/${d.id}`, { operation: label }),
    fields: () => [facts("facts", { Entity: `${d.type}/${d.entity}`, Sent: moment(d.sent), Failed: moment(d.failed), Attempts: count(d.attempts) }), h("pre", { class: "failure bad" }, d.error)],
  }))),
]), none);

/** Goes once through the matching dead letters up to an ID, or with 0 up to the newest. @param {Job} job @param {Fields} filter @param {Record<string, string>} form @param {number} until */
async function pass({ show, signal }, filter, form, until) {
  let [done, cancelled, kept, after] = [0, 0, 0, 0];
  do {
    signal.throwIfAborted();
    /** @type {{done: number, cancelled: number, kept: number, until: number, next?: number}} */
    const part = await put(`dead-letters?${query(filter)}&after=${after}&until=${until}`, form);
    [done, cancelled, kept, until, after] = [done + part.done, cancelled + part.cancelled, kept + part.kept, part.until, part.next ?? 0];
    show(h("b", {}, form.dryRun ? `Matching: ${done + cancelled + kept}. Nothing has been changed yet.` : `${done} done.`, after > 0 && " Working…"),
      cancelled > 0 && h("p", {}, `Cancelled reminders, which a retry discards: ${cancelled}.`),
      kept > 0 && h("p", {}, `Reminders that may have been cancelled and messages that may be repeats, to check and retry singly: ${kept}.`));
  } while (after > 0);
  return { affected: done + cancelled, until };
}

/** @param {Fields} filter */
const bulkButtons = (filter) => Object.entries(effects).map(([operation, effect]) => {
  let counted = { affected: 0, until: 0 };
  return actionButton({
    label: `${operation} all`, subject: "matching dead letters", effect: `${effect} Closing this dialog stops the action.`, danger: operation === "Discard",
    fields: () => [facts("facts", { ...filter, id: unescapeId(filter.id ?? "") })],
    preview: async (job) => {
      counted = await pass(job, filter, { operation, dryRun: "true" }, 0);
      return counted.affected > 0 ? `${operation} ${plural(counted.affected, "dead letter", "dead letters")}` : "";
    },
    run: async (job) => void (await pass(job, filter, { operation }, counted.until)),
  });
});

/** Adds up the groups of several responses. @param {Fields} filter */
async function readGroups(filter) {
  /** @type {{items: LetterGroup[], next: string}} */
  const { items, next } = await collect(`dead-letters/groups?${query(filter)}`, "groups", 1000);
  /** @type {Map<string, LetterGroup>} */
  const groups = new Map();
  for (const g of items) {
    const key = JSON.stringify([g.type, g.method, g.cause]);
    const earlier = groups.get(key);
    groups.set(key, earlier ? { ...earlier, count: earlier.count + g.count, last: g.last } : g);
  }
  return { all: [...groups.values()].sort((a, b) => b.count - a.count), partial: next !== "" };
}

/** @param {Fields} filter @param {Awaited<ReturnType<typeof readGroups>>} groups */
const groupTable = (filter, { all, partial }) => [
  table(["Cause", "Type", "Method", "Count", "First", "Latest", "Actions"], all.slice(0, maxGroups).map(({ type, method, cause, ...g }) => [
    link(cause, url("dead-letters", { ...filter, type, method, cause })), type, method, badge(count(g.count) + (partial ? "+" : ""), "failed"),
    age(g.first), age(g.last), row(...bulkButtons({ ...filter, type, method, cause })),
  ]), "No dead letters."),
  h("p", { class: "pager muted" }, all.length > maxGroups && `These are the largest of ${count(all.length)} groups. `, partial && "Only the oldest dead letters were counted."),
];

/** @param {Fields} fields @returns {Page} */
export function lettersPage({ type, id, method, error, cause, after }) {
  const filter = { type, id, method, error, cause };
  const groups = new Resource(() => readGroups(filter), ({ partial }) => (partial ? 60 : 10));
  /** @type {Resource<{items: DeadLetter[], next: string}>} */
  const letters = new Resource(() => collect(`dead-letters?${query(filter)}`, "deadLetters", 20, after), 10);
  const view = () => [
    heading({ title: "Dead letters" }),
    filters(({ entity, ...rest }) => url("dead-letters", { ...rest, id: escapeId(entity), cause }), input("Type", "type", { value: type }),
      input("Entity", "entity", { value: unescapeId(id ?? "") }), input("Method", "method", { value: method }), input("Error contains", "error", { value: error })),
    cause && chip(`Cause: ${cause}`, url("dead-letters", { ...filter, cause: "" })),
    card({ id: "groups", title: "Groups", note: "by type, method and error" }, groups.show((found) => groupTable(filter, found))), tokenNotice("Arguments"),
    card({ id: "letters", title: "Messages", note: "oldest first", tools: type || (error && !id) ? bulkButtons(filter) : [] }, letters.show(({ items, next }) => [
      letterTable(items, next ? "No match so far. The next page searches newer dead letters." : "No dead letters."), pager("dead-letters", { ...filter, after }, next),
    ])),
  ];
  return { title: "Dead letters", view };
}
