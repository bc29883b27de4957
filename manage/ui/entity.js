// The page of one entity: where it is, what it waits for, and its inventory.
/** @import {Child} from "./dom.js" */
/** @import {Fields, Page} from "./route.js" */
/** @import {Overview, Stored, Why} from "./types.js" */
import { hasToken, json, put, remove } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./dom.js";
import { isUnknown, unknownNotice } from "./entities.js";
import { clock, hostPort, moment, plural } from "./format.js";
import { letterTable } from "./letters.js";
import { waitItem } from "./problems.js";
import { earlierState, repairButtons } from "./repair.js";
import { reload, Resource } from "./resource.js";
import { query, subjectUrl, unescapeId, url, workflowPrefix } from "./route.js";
import { taskTable } from "./tasks.js";
import { tokenNotice } from "./token.js";
import { age, button, card, empty, errorText, excerpt, heading, link, table } from "./widgets.js";

/** @typedef {{type: string, id: string}} EntityId */

/** @param {Why} why */
function place({ summary, shardId, home, idle }) {
  if (summary) return `${summary[0].toUpperCase()}${summary.slice(1)}.`;
  const node = home ? ` on ${hostPort(home)}` : idle ? "" : ", which no node reports";
  return `In shard ${shardId}${node}${idle ? ": idle, starts on its next message" : ""}.`;
}

/** @param {Why} why @param {string[]} hidden the kinds of waits that have their own table */
const explanation = (why, hidden) => [
  h("div", { class: "padded" }, h("p", { class: why.problem && "bad" }, why.problem ?? place(why)),
    ...why.accounts.map((a) => h("p", { class: a.error ? "bad" : "muted" }, `${hostPort(a.node)} (${a.part}) `, a.error ?? a.state))),
  h("ul", {}, ...why.accounts.flatMap((a) => a.waits).filter((w) => !hidden.includes(w.what)).map((w) => waitItem(w))),
];

/** @param {{attempts?: number, error?: string}} item */
const failure = ({ attempts, error }) => errorText(error && attempts ? `${plural(attempts, "failed attempt", "failed attempts")}: ${error}` : error);

/** @param {EntityId} of @param {Stored} s */
const reminderTable = (of, s) => table(["Name", "Method", "Due", "Repeats", "Error", "Actions"], s.reminders.map((r) => [
  r.name, r.method, moment(r.due), r.repeat, failure(r), actionButton({
    label: "Cancel", subject: `reminder ${r.name}`, effect: "The reminder will not run again.", danger: true, run: () => remove(`reminders?${query({ ...of, name: r.name })}`),
  }),
]));

/** @param {EntityId} of @param {Stored} s */
const messageTable = (of, s) => table(["Method", "Argument", "Sent", "Due", "Error", "Actions"], s.messages.map((m) => [
  m.method, excerpt(m.argument, false), age(m.sent), m.due ? moment(m.due) : "now", failure(m),
  m === s.messages.find((other) => other.attempts) && actionButton({
    label: "Set aside", subject: "the failing message", danger: true, run: () => put(`inbox?${query(of)}`, { operation: "SetAside" }),
    effect: "Makes it a dead letter, so that later messages run before it. If it is a request or the call of a run, that fails.",
  }),
]));

/** @param {EntityId} of @param {Stored} s */
function inventory(of, s) {
  const { tasks = [], deadLetters = [], unread = [] } = s;
  const none = s.deleted ? "The entity was deleted." : s.seq === 0 ? "No state is stored." : "The state cannot be shown as JSON.";
  /** @param {string} id @param {string} title @param {number} length @param {boolean | undefined} more @param {Child} content @param {Child[]} tools */
  const part = (id, title, length, more, content, ...tools) =>
    card({ id, title, tools, note: more ? `the first ${length}; there may be more` : String(length || "none") }, length > 0 && content);
  return [
    card({ id: "state", title: "State", note: s.state && `at sequence number ${s.stateSeq}`, tools: [s.events.length > 0 && actionButton(earlierState(of))] },
      s.stateError && h("pre", { class: "failure bad" }, s.stateError), excerpt(s.state) ?? empty(none)),
    unread.length > 0 && card({ id: "unread", title: "Data that this build lacks", note: "lost once its finding is accepted" },
      table(["Field", "In", "Data", "Finding"], unread.map((u) => [u.field, u.in, excerpt(u.data, false) ?? "not shown", u.finding]))),
    part("reminders", "Reminders", s.reminders.length, s.moreReminders, reminderTable(of, s)),
    part("messages", "Pending and delayed messages", s.messages.length, s.moreMessages, messageTable(of, s)),
    part("tasks", "Tasks and requests", tasks.length, s.moreTasks, taskTable(tasks)),
    part("letters", "Dead letters", deadLetters.length, s.moreDeadLetters, letterTable(deadLetters), s.moreDeadLetters && link("Show all", url("dead-letters", of))),
    s.events.length > 0 && card({ id: "events", title: "Recent events", note: "newest first" },
      table(["Number", "Event", "Data"], s.events.map((e) => [String(e.seq), e.name, excerpt(e.data, false)]))),
  ];
}

/** @param {Stored} s */
const hasData = (s) => s.seq > 0 || [s.reminders, s.messages, s.tasks ?? [], s.deadLetters ?? []].some((items) => items.length > 0);

/** A type that a deployment has removed may have left data, which is still shown. @param {EntityId} of @param {Resource<Stored>} stored */
function unknownType(of, stored) {
  const left = hasToken() ? stored.read() : undefined;
  return [
    heading({ title: unescapeId(of.id), parent: link("Entities", url("entities")) }),
    unknownNotice(of.type),
    left && hasData(left) && h("div", { class: "loaded" }, ...inventory(of, left)),
  ];
}

/** @param {Fields} fields @returns {Page} */
export function entityPage({ type = "", id = "" }) {
  const [of, isRun] = [{ type, id }, type.startsWith(workflowPrefix)];
  /** @type {Resource<Why>} */
  const why = new Resource(() => json(`why?${query(of)}`));
  /** @type {Resource<Stored>} */
  const stored = new Resource(() => json(`entity?${query(of)}`));
  /** @param {Overview} o */
  const view = (o) => {
    if (!isRun && isUnknown(o, type)) return unknownType(of, stored);
    const at = why.read()?.at;
    const parent = isRun ? link("Show the steps", subjectUrl(type, id)) : link(`Entities / ${type}`, url("entities", { type }));
    return [
      heading({ title: unescapeId(id), parent }, button("Refresh", reload), ...(o.repairable?.includes(type) ? repairButtons(of) : [])),
      card({ id: "why", title: "Status", note: at && `as of ${clock(at)}` }, why.show((found) => explanation(found, hasToken() && !isRun ? ["dead letters"] : []))),
      !isRun && (hasToken() ? stored.show((s) => inventory(of, s)) : tokenNotice("The state, reminders, messages, tasks and dead letters")),
    ];
  };
  return { title: `${type} ${unescapeId(id)}`, view };
}
