// Polls the overview and draws the page.

/** @import {Overview} from "./api.js" */
import { manageDeadLetter, manageDeadLetters, manageProjection } from "./actions.js";
import * as api from "./api.js";
import { renderCharts } from "./charts.js";
import { button, byId, clock, count, duration, h, plural, render, sum, table, visible } from "./dom.js";
import { askForToken } from "./login.js";
import { currentPlace, entityUrl, escapeId, link } from "./route.js";
import { hideRun, showRun } from "./run.js";
import { hideEntity, showEntity, waitItem } from "./search.js";
import { recentMoves, renderShards } from "./shards.js";
import { renderIndexes } from "./indexes.js";
import { renderLimits } from "./limits.js";
import { renderTasks } from "./tasks.js";
import { renderWorkflows } from "./workflows.js";

const pollMillis = 1000;
const staleMillis = 6000;
const maxRows = 6;

/** @type {Overview | undefined} */
let latest;
let staleTimer = 0;
let lettersDue = 0;

/** @param {string} type @param {string} id */
const entityLink = (type, id) => link(id, entityUrl(type, escapeId(id)));

/** Shows the run or the entity that the URL names. */
function showPlace() {
  const { workflow, type, id, queryId } = currentPlace();
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  hideRun();
  hideEntity();
  if (workflow && id) showRun(workflow, queryId);
  else if (type && id) showEntity(type, queryId);
  if (latest) renderTitle(latest);
}

/** @param {Overview} o */
function renderTitle(o) {
  const { workflow, type, id } = currentPlace();
  document.title = visible(`${id && (workflow || type) ? `${workflow || type} ${id} · ` : ""}${o.cluster} · Troupe`);
}

/** @param {Overview} o */
function renderTotals(o) {
  const types = o.nodes.flatMap((n) => n.types ?? []);
  const shards = types.flatMap((t) => t.shards);
  const up = o.nodes.filter((n) => n.status === "Up" && n.reachable).length;
  const problems = o.problems ?? [];
  const partial = o.nodes.some((n) => n.error);
  /** @param {string} name @param {string} value */
  const tile = (name, value, tone = "") => h("div", {}, h("dt", {}, name), h("dd", { class: tone }, value));
  render("totals",
    problems.length > 0 ? tile("Status", plural(problems.length, "problem", "problems"), "bad")
      : tile("Status", partial ? "Partial data" : "Healthy", partial ? "warn" : "good"),
    tile("Members up", `${up} of ${o.nodes.length}`, up < o.nodes.length ? "warn" : ""),
    tile("Shards", count(shards.length)),
    tile("Active entities", count(sum(shards.map((s) => s.numEntities)))),
    tile("Messages in mailboxes", count(sum(types.map((t) => t.queued)))),
    tile("Durable messages due", count(sum((o.inbox ?? []).map((b) => b.pending)))));
  byId("attention", HTMLElement).hidden = problems.length === 0;
  render("problems", ...problems.map(waitItem));
}

/** @param {Overview} o */
function renderEntities(o) {
  const regions = o.nodes.flatMap((node) => (node.types ?? []).map((type) => ({ node, type })));
  const select = byId("type", HTMLSelectElement);
  for (const name of new Set(regions.map((r) => r.type.name))) {
    if (![...select.options].some((option) => option.value === name)) select.add(new Option(name, name));
  }
  const hot = regions.flatMap((r) => (r.type.hot ?? []).map((e) => ({ ...r, ...e })));
  render("hot", table(["Entity", "Type", "Node", "Messages/s"],
    hot.sort((a, b) => b.perSecond - a.perSecond).slice(0, maxRows)
      .map((e) => [entityLink(e.type.name, e.id), e.type.name, e.node.address, count(e.perSecond)]),
    "No entity is busy enough to stand out."));
  const slow = regions.flatMap((r) => (r.type.slow ?? []).map((e) =>
    ({ ...r, ...e, seconds: (Date.parse(r.node.at ?? o.at) - Date.parse(e.since)) / 1000 })));
  render("slow", table(["Entity", "Type", "Node", "Message", "Running"],
    slow.sort((a, b) => b.seconds - a.seconds).slice(0, maxRows)
      .map((e) => [entityLink(e.type.name, e.id), e.type.name, e.node.address, e.messageType ?? "(starting)", duration(e.seconds)]),
    "No handler has been running for more than a second."));
}

/** @param {Overview} o */
function renderTimeline(o) {
  const entries = [...(o.timeline ?? []), ...recentMoves()].sort((a, b) => Date.parse(a.at) - Date.parse(b.at)).reverse();
  render("timeline", entries.length === 0 && h("li", { class: "empty" }, "No changes yet."), ...entries.map((e) =>
    h("li", {}, h("time", { datetime: e.at, title: e.at }, clock(e.at)), h("span", { class: e.warning ? "bad" : "" }, e.text))));
}

/** @param {Overview} o */
function renderProjections(o) {
  render("projections", table(["Name", "Mode", "Unread", "Lag", "Actions"], (o.projections ?? []).map((p) => [
    h("div", {}, p.name, h("p", { class: "bad" }, p.failure)), p.mode, count(p.unread), duration(p.lagSeconds),
    button("Manage", () => manageProjection(p.name), { "aria-label": `Manage ${p.name}` }),
  ]), "No projections."));
}

/** Queries the database at most every 5 s, and only if there are dead letters. @param {Overview} o */
async function renderDeadLetters(o) {
  if (performance.now() < lettersDue) return;
  const total = sum((o.inbox ?? []).map((b) => b.deadLetters));
  lettersDue = Infinity;
  try {
    const letters = total > 0 ? await api.deadLetters() : [];
    const many = letters.length > 1 && button("Retry or discard many", () => manageDeadLetters(letters[0].type), { id: "many-letters" });
    render("letters", many, table(["Entity", "Type", "Error", "Actions"], letters.map((d) => [
      entityLink(d.type, d.entity), d.type, h("p", {}, d.error.split("\n")[0]),
      button("Manage", () => manageDeadLetter(d.id), { "aria-label": `Manage dead letter ${d.id}` }),
    ]), "No dead letters."), letters.length > 0 && total > letters.length && h("small", {}, `The oldest ${letters.length} of ${count(total)}.`));
  } catch (error) {
    render("letters", h("p", { class: "bad" }, `Cannot read the dead letters: ${api.reason(error)}`));
  }
  lettersDue = total > 0 ? performance.now() + 5000 : 0;
}

/** @param {string} failure empty while the data is current */
function renderStatus(failure) {
  document.body.classList.toggle("stale", failure !== "");
  byId("stale", HTMLElement).hidden = failure === "";
  render("stale", failure && `${latest ? `Stale data from ${clock(latest.at)}` : "No data"} (${failure}). Retrying; any other node serves this page too.`);
  if (failure) document.querySelector("#totals dd")?.replaceChildren("Unknown");
  render("status", failure ? "Disconnected" : `Live from ${latest?.self}`);
}

/** @param {Overview} o */
function show(o) {
  const first = !latest || document.body.classList.contains("locked"); // before that, the token may be missing
  document.body.classList.remove("locked");
  renderTitle(o);
  if (first) showPlace();
  render("cluster", o.cluster);
  renderTotals(o);
  renderShards(o);
  renderTimeline(o);
  renderCharts(latest, o);
  renderEntities(o);
  renderWorkflows(o);
  renderTasks(o);
  renderLimits(o);
  renderIndexes();
  renderProjections(o);
  renderDeadLetters(o);
  latest = o;
  renderStatus("");
  clearTimeout(staleTimer);
  staleTimer = setTimeout(() => renderStatus("no recent update"), staleMillis);
}

function poll() {
  let delay = pollMillis;
  api.overview()
    .then(show, (error) => {
      if (!(error instanceof api.Unauthorized)) return renderStatus(api.reason(error));
      clearTimeout(staleTimer);
      renderStatus("");
      delay = 0;
      return askForToken(error.rejected);
    })
    .finally(() => setTimeout(poll, delay));
}

addEventListener("hashchange", showPlace);
poll();
