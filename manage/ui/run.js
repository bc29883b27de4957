// The panel of one run of a workflow.

/** @import {Run} from "./api.js" */
import * as api from "./api.js";
import { changeRun, operations } from "./change.js";
import { button, byId, count, duration, excerpt, h, moment, render } from "./dom.js";
import { withToken } from "./login.js";
import { entityUrl, go, link, unescapeId } from "./route.js";
import { timeline } from "./steps.js";

const pageSize = 40;
const refreshMillis = 3000;
const panel = byId("run", HTMLElement);
const unlock = byId("run-unlock", HTMLFormElement);

/** @type {{name: string, queryId: string, after: number, troubled: boolean, open: Set<string>, opener: Element | null} | undefined} */
let shown;
let timer = 0;
let loads = 0;

/** @param {string} name @param {string} queryId */
export function showRun(name, queryId) {
  shown = { name, queryId, after: 0, troubled: false, open: new Set(), opener: document.activeElement };
  render("run-body", title(undefined), "Loading…");
  unlock.hidden = true;
  panel.hidden = false;
  panel.focus();
  load();
}

export function hideRun() {
  loads++;
  [shown, panel.hidden] = [undefined, true];
}

function close() {
  const opener = shown?.opener;
  go("");
  if (opener instanceof HTMLElement) opener.focus();
}

/** @param {{after: number, troubled?: boolean}} change */
function turnTo(change) {
  shown &&= { ...shown, ...change };
  load();
}

/** @param {Run} run */
const statusOf = (run) => (run.failing ? "failing" : run.status);

/** @param {Run | undefined} run */
function title(run) {
  const { name = "", queryId = "" } = shown ?? {};
  const badge = run && h("span", { class: `badge ${run.held ? "warn" : statusOf(run)}` },
    statusOf(run), run.held && ", not executed", run.cancelling && ", cancelling");
  return h("h2", {}, h("span", {}, `${name} ${unescapeId(queryId)} `, badge),
    h("small", {}, run && link("Why", entityUrl(api.workflowPrefix + name, queryId)), run && "·", button("Close", close)));
}

/** @param {Run} run */
function buttons(run) {
  const { name = "", queryId = "" } = shown ?? {};
  const steps = run.steps.map((step) => step.name);
  return h("p", { class: "operations" }, ...Object.keys(operations).map((action) =>
    button(action, () => changeRun(action, name, queryId, steps, load), { class: "", ...(!operations[action].statuses.includes(statusOf(run)) && { disabled: "" }) })));
}

/** @param {Run} run */
const problem = (run) => (run.held ? `The run is not executed: ${run.error}` : run.error);

/** @param {Run} run */
function facts(run) {
  const seconds = (Date.parse(run.ended ?? run.at) - Date.parse(run.started)) / 1000;
  const all = [["Started", moment(run.started)], run.stalled && ["Stalled", moment(run.stalled)], run.ended && ["Ended", moment(run.ended)],
    [run.ended ? "Took" : "Age", duration(Math.max(0, seconds))], ["Steps", count(run.total)], ["Version", String(run.version)],
    run.deadline && ["Deadline", moment(run.deadline)], run.continued ? ["Continued", run.continued === 1 ? "once" : `${count(run.continued)} times`] : undefined];
  return h("dl", { class: "facts" }, ...all.map((fact) => fact && h("div", {}, h("dt", {}, fact[0]), h("dd", {}, fact[1]))));
}

/** @param {Run} run @param {number} after @param {boolean} troubled */
function pager(run, after, troubled) {
  const total = troubled ? run.troubled : run.total;
  const lastPage = Math.max(0, Math.ceil(total / pageSize) - 1) * pageSize;
  /** @param {string} label @param {number} to */
  const turn = (label, to) => button(label, () => turnTo({ after: to }), to === after || to < 0 || to > lastPage ? { disabled: "" } : {});
  if (run.total <= pageSize) return undefined;
  return h("p", { class: "pager" }, h("small", {}, `Steps ${count(Math.min(after + 1, total))} to ${count(after + run.steps.length)} of ${count(total)}`),
    button(troubled ? "All steps" : `Only the ${count(run.troubled)} failed, retried or open`, () => turnTo({ after: 0, troubled: !troubled }), { class: "link long" }),
    turn("First", 0), turn("Previous", after - pageSize), turn("Next", after + pageSize), turn("Last", lastPage));
}

/** @param {Run} run */
function payloads(run) {
  const signals = run.signals ?? [];
  return h("div", { class: "columns" },
    run.input && h("div", {}, h("h3", {}, "Input"), excerpt(run.input)),
    run.progress && h("div", {}, h("h3", {}, "Progress"), excerpt(run.progress)),
    run.result && h("div", {}, h("h3", {}, "Result"), excerpt(run.result)),
    signals.length > 0 && h("div", {}, h("h3", {}, `Signals not taken (${count(run.queued)})`),
      ...signals.flatMap((s) => [h("p", {}, `${s.name} `, h("small", {}, moment(s.sent))), s.value && excerpt(s.value)])));
}

/** @param {Run} run */
function draw(run) {
  if (!shown) return;
  const { after, troubled, open } = shown;
  /** @param {string} step */
  const toggle = (step) => {
    if (!open.delete(step)) open.add(step);
    draw(run);
  };
  render("run-body", title(run), buttons(run), facts(run), h("pre", { class: "failure bad" }, problem(run)),
    h("div", {}, pager(run, after, troubled)), timeline(run, open, toggle), payloads(run));
  unlock.hidden = run.payloads;
}

async function load() {
  clearTimeout(timer);
  if (!shown) return;
  const { name, queryId, after, troubled } = shown;
  const turn = ++loads;
  let ended = false;
  try {
    const run = await withToken(unlock, load, () => api.run(name, queryId, `&after=${after}&limit=${pageSize}${troubled ? "&steps=troubled" : ""}`));
    if (turn === loads) draw(run);
    ended = run.ended !== undefined;
  } catch (error) {
    if (turn !== loads) return;
    render("run-body", title(undefined), h("p", { class: "bad" }, api.reason(error)),
      api.reason(error).includes("at sequence number") && button("Delete", () => changeRun("Delete", name, queryId, [], load), { class: "" }));
    ended = error instanceof api.Refused && error.status === 404;
    unlock.hidden = api.hasToken(); // with it, the node also finds a workflow that is no longer declared
  }
  if (turn === loads && !ended) timer = setTimeout(load, refreshMillis);
}

panel.onkeydown = (event) => {
  if (event.key === "Escape") close();
};
