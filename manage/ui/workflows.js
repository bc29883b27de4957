// Lists the runs of a workflow by status.

/** @import {Overview, Workflow} from "./api.js" */
import * as api from "./api.js";
import { changeMatching } from "./change.js";
import { ago, button, byId, count, h, moment, render, table } from "./dom.js";
import { link, runUrl } from "./route.js";

const { statuses } = api;
const prefix = byId("run-prefix", HTMLInputElement);
const maxCount = 1000;
const pageSize = 10;
const maxRequests = 5; // for one page
const refreshMillis = 5000;

/** @type {Workflow[]} */
let workflows = [];
/** The list that is shown. cursors has the start of each page up to the current one. */
let selected = { name: "", status: "", cursors: ["0"] };
let due = 0;
let loads = 0;

/** @param {typeof selected} list */
function select(list) {
  selected = list;
  load();
}

/** @param {Workflow} w */
function tabs({ name, runs, undeclared }) {
  return h("div", { class: "tabs", role: "group", "aria-label": `Runs of ${name}` }, h("h3", {}, name), ...statuses.map((status) => {
    const pressed = name === selected.name && status === selected.status;
    const tab = button(status, () => select({ name, status, cursors: ["0"] }), { class: "tab", "aria-pressed": String(pressed) });
    tab.prepend(h("b", { class: runs[status] > 0 ? status : "" }, count(runs[status]) + (runs[status] >= maxCount ? "+" : "")), " ");
    return tab;
  }), undeclared && h("small", { class: "bad" }, "No member declares this workflow. Declare it again, or terminate its runs."));
}

/** Fills a page. The node may answer with a part of one, if few runs have the prefix. @param {typeof selected} list */
async function read({ name, status, cursors }) {
  const [wanted, page] = [prefix.value, /** @type {api.Runs} */ ({ runs: [], next: cursors.at(-1) })];
  for (let requests = 0; page.next && page.runs.length < pageSize && requests < maxRequests; requests++) {
    const part = await api.runs(name, status, wanted, page.next, pageSize - page.runs.length);
    page.runs.push(...part.runs);
    page.next = part.next;
  }
  return page;
}

/** @param {typeof selected} list */
async function page(list) {
  const { name, status, cursors } = list;
  const { runs, next } = await read(list);
  return h("div", {},
    table(["Run", "In this status since", "Age"], runs.map((r) => [link(r.id, runUrl(name, r.queryId)), moment(r.since), r.started && ago(r.started)]),
      `No ${status} runs of ${name}${prefix.value && " with this prefix"}${next ? " on this page" : ""}.`),
    (next !== undefined || cursors.length > 1) && h("p", { class: "pager" }, h("small", {}, `Page ${cursors.length}, oldest first`),
      button("Previous", () => select({ ...list, cursors: cursors.slice(0, -1) }), cursors.length > 1 ? {} : { disabled: "" }),
      button("Next", () => select({ ...list, cursors: [...cursors, next ?? "0"] }), next ? {} : { disabled: "" })));
}

async function load() {
  const turn = ++loads;
  due = Infinity;
  let list;
  try {
    workflows = await api.workflows();
    if (!workflows.some((w) => w.name === selected.name)) selected = { name: "", status: "", cursors: ["0"] };
    if (!selected.name && workflows.length > 0) {
      const { name, runs } = workflows.find((w) => w.undeclared || w.runs.stalled > 0) ?? workflows[0];
      selected = { ...selected, name, status: ["stalled", "failing", ...statuses].find((status) => runs[status] > 0) ?? "running" };
    }
    list = workflows.length > 0 ? await page(selected) : h("p", { class: "empty" }, "This node has joined no workflow. Open the page on one that has.");
  } catch (error) {
    list = h("p", { class: "bad" }, `Cannot read the runs: ${api.reason(error)}`);
  }
  if (turn !== loads) return;
  render("run-tabs", ...workflows.map(tabs));
  render("run-list", list);
  byId("run-bulk", HTMLButtonElement).disabled = !selected.name;
  due = performance.now() + refreshMillis;
}

/** Queries the database at most every 5 s, and only if there are workflows. @param {Overview} o */
export function renderWorkflows(o) {
  const joined = o.nodes.some((node) => node.types?.some((type) => type.name.startsWith(api.workflowPrefix)));
  const any = joined || (o.problems ?? []).some((problem) => problem.what === "undeclared workflow");
  byId("workflows", HTMLElement).hidden = !any;
  if (any && performance.now() >= due) load();
}

prefix.oninput = () => select({ ...selected, cursors: ["0"] });
byId("run-bulk", HTMLElement).onclick = () => changeMatching({ ...selected, prefix: prefix.value }, load);
