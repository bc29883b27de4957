// Draws what the store holds for one entity.

/** @import {Stored} from "./api.js" */
import { manageFailingMessage } from "./actions.js";
import { button, excerpt, h, moment, plural } from "./dom.js";
import { repairEntity } from "./repair.js";

/** @param {string} title @param {string} note @param {Element[]} items */
const list = (title, note, items) => h("div", {}, h("h3", {}, title, " ", h("small", {}, note)),
  items.length === 0 ? h("p", { class: "empty" }, "None.") : h("ul", { class: "items scroll", tabindex: 0, "aria-label": title }, ...items));

/** @param {{attempts?: number, error?: string}} item */
const failure = ({ attempts, error }) => error && h("p", { class: "bad" }, attempts ? `${plural(attempts, "failed attempt", "failed attempts")}: ${error}` : error);

/** @param {Stored} s @param {string} type @param {string} queryId @param {() => void} changed */
export function storedData(s, type, queryId, changed) {
  const failing = s.messages.find((m) => m.attempts);
  const none = s.deleted ? "The entity was deleted." : s.seq === 0 ? "No state is stored." : "The state cannot be shown as JSON.";
  return h("div", { class: "columns" },
    h("div", { id: "state" }, h("h3", {}, "State ", h("small", {}, s.state && `at sequence number ${s.stateSeq}`), " ",
      button("Repair", () => repairEntity(type, queryId, s.seq, changed), { id: "repair" })),
      s.stateError && h("p", { class: "bad" }, s.stateError), s.state ? excerpt(s.state) : h("p", { class: "empty" }, none)),
    list("Recent events", s.events.length > 0 ? "newest first" : "", s.events.map((e) =>
      h("li", {}, h("small", {}, `${e.seq} `), e.name, e.data && excerpt(e.data, false)))),
    list("Reminders", s.moreReminders ? `the first ${s.reminders.length}` : "", s.reminders.map((r) =>
      h("li", {}, r.name, " ", h("small", {}, [r.method && `calls ${r.method}`, `due ${moment(r.due)}`, r.repeat].filter(Boolean).join(", ")), failure(r)))),
    list("Pending messages", s.moreMessages ? `the first ${s.messages.length}` : "", s.messages.map((m) =>
      h("li", {}, m.method ?? "message", " ", h("small", {}, `sent ${moment(m.sent)}`, m.due && `, due ${moment(m.due)}`), m.argument && excerpt(m.argument, false), failure(m),
        m === failing && button("Set aside", () => manageFailingMessage(type, queryId), { id: "set-aside" })))));
}
