// The page of tasks, limits, schedules and projections.
/** @import {Fields, Page} from "./route.js" */
/** @import {Projection, Task} from "./types.js" */
import { collect, json, put } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./dom.js";
import { count, duration, moment } from "./format.js";
import { keyTable, limitTable } from "./limits.js";
import { Resource } from "./resource.js";
import { query, url } from "./route.js";
import { kindTable, taskTable } from "./tasks.js";
import { tokenNotice } from "./token.js";
import { badge, card, errorText, heading, input, link, pager, row, table } from "./widgets.js";

/** @type {Resource<Record<string, {entity: string, seq: string} | undefined>>} */
const failingEvents = new Resource(() => json("projections?failing"), 5);

/** @param {Projection} projection */
function projectionButtons({ name, mode, failure }) {
  const event = failure ? failingEvents.read()?.[name] : undefined;
  const skip = {
    label: "Skip", subject: `an event of projection ${name}`, effect: "Passes over the event that its failure names. The read model lacks it until a rebuild.", danger: true,
    fields: () => [input("Entity", "entity", { value: event?.entity, required: true }), input("Event number", "seq", { value: event?.seq, inputmode: "numeric", required: true })],
  };
  return [
    ...(event ? [skip] : []),
    mode === "running" ? { label: "Pause", effect: "Stops reading events." } : { label: "Resume", effect: "Continues reading events." },
    { label: "Rebuild", effect: "Resets the read model. It is incomplete until all events are replayed.", danger: true },
    { label: "Retire", effect: "Stops it. Deleted events that only this projection retains are erased.", danger: true },
  ].map((action) => actionButton({
    subject: `projection ${name}`, ...action,
    run: ({ values }) => put(`projections/${encodeURIComponent(name)}`, { operation: action.label, ...values }),
  }));
}

/** @param {Projection[]} projections */
const projectionTable = (projections) => table(["Name", "Mode", "Unread", "Lag", "Actions"], projections.map((p) => [
  h("div", {}, p.name, errorText(p.failure)), p.failure ? badge("failing") : badge(p.mode), count(p.unread), duration(p.lagSeconds), row(...projectionButtons(p)),
]), "No member has joined a projection.");

/** @param {string} task @param {string | undefined} after @returns {Page} */
function taskPage(task, after) {
  /** @type {Resource<{items: Task[], next: string}>} */
  const tasks = new Resource(() => collect(`tasks?${query({ name: task })}`, "tasks", 25, after), 5);
  return {
    title: `Tasks ${task}`,
    view: () => [
      heading({ title: task, parent: link("Work / Tasks", url("work")) }), tokenNotice("Arguments"),
      card({ id: "tasks", title: "Tasks that have not ended", note: "oldest first" }, tasks.show(({ items, next }) => [
        taskTable(items, next ? "All tasks on this page have ended." : "No task is waiting or running."), pager("work", { task, after }, next),
      ])),
    ],
  };
}

/** @param {Fields} fields @returns {Page} */
export function workPage({ task, after }) {
  if (task) return taskPage(task, after);
  /** @type {Resource<{schedules: {workflow: string, rule: string, due: string}[]}>} */
  const stored = new Resource(() => json("schedules"), 10);
  return {
    title: "Work",
    view: (o) => [
      heading({ title: "Work" }),
      card({ id: "kinds", title: "Tasks and steps", note: "counted since each node started" }, kindTable(o)),
      card({ id: "limits", title: "Limits" }, limitTable(o.limits ?? [])),
      o.busyKeys && card({ id: "keys", title: "Busiest keys" }, keyTable(o.busyKeys)),
      card({ id: "schedules", title: "Schedules" }, stored.show(({ schedules }) => [
        table(["Workflow", "Rule", "Next run"], schedules.map(({ workflow, rule, due }) => [link(workflow, url("runs", { workflow })), rule, moment(due)]), "No workflow has a schedule."),
      ])),
      card({ id: "projections", title: "Projections" }, projectionTable(o.projections ?? [])),
    ],
  };
}
