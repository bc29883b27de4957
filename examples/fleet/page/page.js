// Shows the site that ?site= names.
import { connect } from "/troupe.mjs";

/**
 * @typedef {{version: number, online: boolean, desired: {mode: string}, reported: {mode: string, watts: number}}} Twin
 * @typedef {{devices: number, online: number, watts: number}} Summary
 * @typedef {{title?: string, detail?: string}} Problem
 * @typedef {{calls: {devices: {arg: {}, result: Record<string, Twin> | null}}, views: {totals: Summary},
 *   pushes: {changed: {name: string, twin: Twin}}}} SiteSocket
 */

const site = new URLSearchParams(location.search).get("site") ?? "site-0";
const path = `/sites/${encodeURIComponent(site)}`;

/** @type {Map<string, Twin>} */
const twins = new Map();

/** @template {HTMLElement} T @param {string} id @param {new () => T} type @returns {T} */
function byId(id, type) {
  const element = document.getElementById(id);
  if (!(element instanceof type)) throw new Error(`the page has no #${id}`);
  return element;
}

/** @param {string} id @param {string} text */
function show(id, text) {
  byId(id, HTMLElement).textContent = text;
}

/** @param {Problem} problem */
function showProblem(problem) {
  show("error", problem.detail ?? problem.title ?? "The request has failed.");
}

/** @param {[string, Twin]} device */
function row([name, twin]) {
  const status = twin.online ? "online" : "offline";
  const tr = document.createElement("tr");
  tr.className = status;
  for (const text of [name, status, twin.desired.mode, twin.reported.mode, String(twin.reported.watts)]) {
    tr.insertCell().textContent = text;
  }
  return tr;
}

/** Keeps the newer version of each twin, since a push may overtake the list. @param {[string, Twin][]} devices */
function merge(devices) {
  for (const [name, twin] of devices) {
    if (twin.version > (twins.get(name)?.version ?? 0)) twins.set(name, twin);
  }
  const sorted = [...twins].sort(([a], [b]) => a.localeCompare(b));
  byId("devices", HTMLElement).replaceChildren(...sorted.map(row));
}

/** @type {import("/troupe.mjs").Socket<SiteSocket>} */
const socket = connect(`${path}/live`, { timeout: Infinity });
socket.onPush("changed", ({ name, twin }) => merge([[name, twin]]));
socket.onView("totals", (sum) => show("totals", `${sum.online} of ${sum.devices} online, ${sum.watts} W`));
socket.onReset(() => reload().catch((/** @type {Error} */ error) => show("error", error.message)));
socket.onStatus((status, cause) => {
  show("status", status === "closed" ? "refused" : "connecting");
  if (cause?.status) show("error", cause.message);
});

async function reload() {
  twins.clear();
  merge(Object.entries((await socket.call("devices")) ?? {}));
  show("status", "live");
  show("error", "");
}

async function sendCommand() {
  const device = encodeURIComponent(byId("device", HTMLInputElement).value);
  const response = await fetch(`${path}/devices/${device}/desired`, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ mode: byId("mode", HTMLInputElement).value }),
  });
  if (!response.ok) showProblem(await response.json());
}

byId("command", HTMLFormElement).onsubmit = (event) => {
  event.preventDefault();
  show("error", "");
  sendCommand().catch(() => show("error", "The command may not have arrived. Send it again."));
};
show("site", site);
