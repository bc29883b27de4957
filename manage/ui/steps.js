// Draws a run's steps on a time axis. A wait that would hide everything else is shortened.

/** @import {Run, Step} from "./types.js" */
import { h } from "./dom.js";
import { duration, moment, plural } from "./format.js";
import { subjectUrl, workflowPrefix } from "./route.js";
import { button, excerpt, link } from "./widgets.js";

/** @typedef {{from: number, to: number, tone: string}} Bar times in milliseconds */
/** @typedef {{x: (time: number) => number, breaks: Bar[], first: number, last: number}} Axis x is in percent */

const breakWidth = 12;
const maxBreaks = 4;
const century = 100 * 365 * 86_400_000;

/** Keeps the microseconds, which Date.parse drops. @param {string} time */
const millis = (time) => Date.parse(time) + Number(`0.${/\.\d{3}(\d+)/.exec(time)?.[1] ?? 0}`);

/** @param {Bar} bar */
const length = ({ from, to }) => duration(Math.max(0, to - from) / 1000);

/** Returns when an unfinished step ends or is retried, if that is known. @param {Step} step @param {Run} run */
function dueOf(step, run) {
  const due = step.due && !step.ended && !run.ended && !run.stalled ? millis(step.due) : Infinity;
  return due - millis(run.at) < century ? due : undefined;
}

/** Reports whether a wait for a signal has timed out, and the run has not failed with that error. @param {Step} step @param {Run} run */
const isHandledTimeout = ({ kind, error = "" }, run) => kind === "signal" && error.includes("timed out waiting") && !run.error?.includes(error);

/** @param {Step} step @param {Run} run @returns {Bar[]} the whole step first */
function barsOf(step, run) {
  const began = millis(step.began);
  const end = Math.max(began, millis(step.ended ?? run.ended ?? run.stalled ?? run.at));
  const retried = step.retried ?? [];
  const lastRetry = retried.at(-1)?.retry;
  const from = step.executing ? millis(step.executing) : lastRetry ? millis(lastRetry) : began;
  const idle = step.kind === "sleep" || step.kind === "signal";
  const tone = step.error && !isHandledTimeout(step, run) && (step.ended || !step.failures) ? "failed" : step.ended ? (idle ? "waited" : "succeeded") : idle ? "waiting" : "running";
  const bars = [{ from: began, to: end, tone: "span" }, ...retried.map((a) => ({ from: millis(a.began), to: millis(a.ended), tone: "failed" }))];
  if (step.ended || from <= end) bars.push({ from: Math.min(from, end), to: end, tone });
  const due = dueOf(step, run);
  if (due !== undefined && due > end) bars.push({ from: end, to: due, tone: "future" });
  return bars;
}

/** @param {Bar[]} bars @returns {Axis} */
function axisOf(bars) {
  const times = [...new Set(bars.flatMap((b) => [b.from, b.to]))].sort((a, b) => a - b);
  const [first, last] = [times[0], times[times.length - 1]];
  const gaps = times.slice(1).map((to, i) => ({ from: times[i], to, tone: "break" })).sort((a, b) => b.to - b.from - (a.to - a.from));
  let breaks = gaps.slice(0, 0);
  let [rest, linear] = [last - first, last - first];
  for (const [i, { from, to }] of gaps.slice(0, Math.min(maxBreaks, gaps.length - 1)).entries()) {
    rest -= to - from;
    if (to - from >= 2000 && to - from > 3 * rest) [breaks, linear] = [gaps.slice(0, i + 1), rest];
  }
  const scale = (99 - breakWidth * breaks.length) / Math.max(linear, 0.001);
  /** @param {number} time */
  const x = (time) => breaks.reduce((at, { from, to }) => {
    const inside = Math.min(Math.max(time - from, 0), to - from);
    return at + (inside / (to - from)) * breakWidth - inside * scale;
  }, (time - first) * scale);
  return { x, breaks, first, last };
}

/** @param {Axis} axis @param {Bar} bar */
function rect({ x }, { from, to, tone }) {
  const height = { break: 24, span: 2 }[tone] ?? 12;
  const [left, width] = [x(from), Math.max(x(to) - x(from), 0.6)];
  return h("rect", { class: tone, x: `${left.toFixed(2)}%`, width: `${width.toFixed(2)}%`, y: 12 - height / 2, height, rx: tone === "break" ? 0 : 2 });
}

/** @param {Axis} axis @param {Run} run */
function ruler(axis, run) {
  /** @param {number} time */
  const offset = (time) => `+${length({ from: millis(run.started), to: time, tone: "" })}`;
  return h("li", { class: "ruler", "aria-hidden": "true" }, h("small", {}, axis.breaks.length > 0 ? "Shaded times are not to scale" : "Time since the start"), h("svg", { height: 30 },
    h("text", { x: 0, y: 10 }, offset(axis.first)), h("text", { x: "100%", y: 10, "text-anchor": "end" }, offset(axis.last)),
    ...axis.breaks.flatMap((b) => [
      h("rect", { class: "break", x: `${axis.x(b.from)}%`, width: `${breakWidth}%`, y: 14, height: 16 }),
      h("text", { x: `${axis.x(b.from) + breakWidth / 2}%`, y: 26, "text-anchor": "middle" }, length(b)),
    ])));
}

/** @param {Step} step @param {Run} run @param {Bar} whole */
function stateOf(step, run, whole) {
  const due = dueOf(step, run);
  if (isHandledTimeout(step, run)) return `timed out, ${length(whole)}`;
  if (step.ended) return step.error ? `failed, ${length(whole)}` : length(whole);
  if (run.ended || run.stalled) return "not finished";
  if (step.executing) return `running, ${length(whole)}`;
  if (due === undefined) return `waiting, ${length(whole)}`;
  const left = length({ from: whole.to, to: due, tone: "" });
  return step.kind === "step" ? `retry in ${left}` : `${left} left`;
}

/** @param {Step} step @param {Run} run */
function details(step, run) {
  const retried = step.retried ?? [];
  /** @param {number} omitted */
  const gap = (omitted) => omitted > 0 && h("p", {}, `${plural(omitted, "attempt is", "attempts are")} not kept.`);
  return h("div", { class: "details" },
    h("p", {}, `Began ${moment(step.began)}`, step.ended && `, ended ${moment(step.ended)}`,
      step.due && dueOf(step, run) !== undefined && `, due ${moment(step.due)}`, step.target && ` · ${step.target}`),
    ...retried.flatMap((a, i) => [
      gap(a.number - 1 - (retried[i - 1]?.number ?? 0)),
      h("p", {}, `Attempt ${a.number} failed at ${moment(a.ended)}: `, h("span", { class: "bad" }, a.error)),
    ]),
    step.ended && step.error && h("pre", { class: !isHandledTimeout(step, run) && "bad" }, step.error),
    step.result && excerpt(step.result));
}

/** Says what becomes of a step's undo. @param {Step} step @param {Run} run */
function undoOf({ name, undo }, run) {
  if (undo === "skipped") {
    const key = run.skipped?.find((c) => c.kind === "Undo" && c.name === name)?.key;
    return `skipped, so it never runs${key ? `; the step's idempotency key is ${key}` : ""}`;
  }
  if (undo !== "owed") return undo;
  if (run.status === "terminated") return "owed, but the run was terminated";
  if (run.compensating) return run.stalled ? "owed, but the run is stalled" : "owed, and the run is compensating";
  return run.cancelling ? "runs once the cancellation has ended the function" : "runs if the function fails";
}

/** Links to a step's child or callee. @param {Step} step */
function target({ target = "", targetType, targetQueryId, unhosted }) {
  if (!targetType || !targetQueryId) return undefined;
  const isRun = targetType.startsWith(workflowPrefix);
  return h("p", { class: "target" },
    link(target, subjectUrl(targetType, targetQueryId)),
    unhosted && h("span", { class: "bad" }, ` No member has this ${isRun ? "workflow" : "method"}: deploy it, or cancel the run.`));
}

/** @param {Run} run @param {Set<string>} open the steps whose details are shown @param {(name: string) => void} toggle */
export function timeline(run, open, toggle) {
  if (run.steps.length === 0) return h("p", { class: "empty" }, "No steps.");
  const bars = run.steps.map((step) => barsOf(step, run));
  const axis = axisOf(bars.flat());
  const undoes = new Map(Object.entries(run.undoes ?? {}));
  return h("ol", { class: "steps", "aria-label": "Steps" }, ruler(axis, run), ...run.steps.map((step, i) => {
    const error = !isHandledTimeout(step, run) && (step.error ?? step.retried?.at(-1)?.error);
    const failures = step.failures ? `${plural(step.failures + (step.ended && step.error ? 1 : 0), "failed attempt", "failed attempts")}: ` : "";
    const undone = undoes.get(step.name);
    return h("li", { class: undone !== undefined && "undoing" },
      h("div", { class: "name" }, button(step.name, () => toggle(step.name), { class: "link", title: step.name, "aria-expanded": String(open.has(step.name)) }), h("small", {}, step.kind)),
      h("svg", { height: 24, "aria-hidden": "true" }, ...[...axis.breaks, ...bars[i]].map((bar) => rect(axis, bar))),
      h("small", { class: error && step.error ? "state bad" : "state" }, stateOf(step, run, bars[i][0])),
      target(step),
      undone !== undefined && h("p", { class: "target muted" }, `Undoes ${undone}`),
      step.undo && h("p", { class: "target undo" }, `Undo: ${undoOf(step, run)}`),
      open.has(step.name) ? details(step, run) : error && h("p", { class: step.error ? "error bad" : "error warn" }, failures + error.split("\n")[0]));
  }));
}
