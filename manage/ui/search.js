// The search for one entity.

/** @import {Wait, Why} from "./api.js" */
import { hasToken, reason, stored, why, workflowPrefix } from "./api.js";
import { button, byId, clock, h, moment, render } from "./dom.js";
import { withToken } from "./login.js";
import { entityUrl, escapeId, go, link, runUrl, unescapeId } from "./route.js";
import { storedData } from "./stored.js";

const panel = byId("entity", HTMLElement);
const input = byId("id", HTMLInputElement);
const unlock = byId("entity-unlock", HTMLFormElement);
let searches = 0;

/** @param {string} uri */
const hostPort = (uri) => uri.slice(uri.lastIndexOf("@") + 1);

/** @param {Wait} wait */
export function waitItem({ what, why, since, on, act, nodes }) {
  const details = [since && `since ${Date.now() - Date.parse(since) < 43_200_000 ? clock(since) : moment(since)}`, nodes && `reported by ${nodes.length > 3 ? `${nodes.length} nodes` : nodes.join(", ")}`];
  return h("li", {}, h("span", { class: ["pending", "running", "limit"].includes(what) ? "badge running" : "badge bad" }, what), ` ${why} `, h("small", {}, details.filter(Boolean).join(", ")),
    ...on.map((o) => h("p", {}, `Waiting for ${hostPort(o.node)}: ${o.why}`)),
    act && h("p", {}, h("b", {}, "Action: "), act));
}

function close() {
  go("");
  input.focus();
}

export function hideEntity() {
  searches++;
  panel.hidden = true;
}

/** @param {Why} found */
function place({ problem, summary, shardId, home, idle }) {
  if (problem) return [];
  if (summary) return [`${summary[0].toUpperCase()}${summary.slice(1)}. `];
  const node = home ? [" on ", h("b", {}, hostPort(home))] : [!idle && ", which no node reports"];
  return [`In shard ${shardId}`, ...node, idle ? ": idle, starts on its next message. " : ". "];
}

/** @param {unknown} error */
const failure = (error) => h("p", { class: "bad" }, reason(error));

/** @param {string} type @param {string} queryId */
async function explain(type, queryId) {
  const found = await why(type, queryId);
  return h("div", {},
    h("p", {}, ...place(found), h("small", {}, `As of ${clock(found.at)}`)),
    h("p", { class: "bad" }, found.problem),
    h("ul", {}, ...found.accounts.flatMap((a) => [
      h("li", {}, h("small", {}, `${hostPort(a.node)} (${a.part}) `), a.error ?? a.state), ...a.waits.map(waitItem),
    ])));
}

/** @param {string} type @param {string} queryId */
export async function showEntity(type, queryId) {
  const turn = ++searches;
  const workflow = type.startsWith(workflowPrefix) && type.slice(workflowPrefix.length);
  const title = () => h("h2", {}, `${type} ${unescapeId(queryId)}`, h("small", {},
    workflow && link("Show the steps", runUrl(workflow, queryId)), workflow && "·",
    button("Refresh", () => showEntity(type, queryId)), "·", button("Close", close)));
  render("entity-why", title(), "Searching…");
  render("entity-data");
  unlock.hidden = true;
  panel.hidden = false;
  panel.focus();
  const read = async () => !workflow && hasToken() && storedData(await stored(type, queryId), type, queryId, () => showEntity(type, queryId));
  const [result, data] = await Promise.all([explain(type, queryId).catch(failure), withToken(unlock, () => showEntity(type, queryId), read).catch(failure)]);
  if (turn !== searches) return;
  render("entity-why", title(), result);
  render("entity-data", data);
  unlock.hidden = Boolean(workflow || data);
}

byId("search", HTMLFormElement).onsubmit = (event) => {
  event.preventDefault();
  go(entityUrl(byId("type", HTMLSelectElement).value, escapeId(input.value)));
};

panel.onkeydown = (event) => {
  if (event.key === "Escape") close();
};

document.onkeydown = (event) => {
  if (event.key !== "/" || event.target instanceof HTMLInputElement || event.target instanceof HTMLTextAreaElement) return;
  event.preventDefault();
  input.focus();
  input.select();
};
