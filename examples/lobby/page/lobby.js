import { connect } from "/troupe.mjs";

/** @typedef {{seq: number, from: string, text: string}} Line */
/**
 * @typedef {object} RoomSocket as in /openapi.json
 * @property {{say: {arg: string, result: {}}, history: {arg: number, result: Line[] | null}}} calls
 * @property {{seats: string[] | null}} views
 * @property {{said: Line}} pushes
 */

const element = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const input = /** @type {HTMLInputElement} */ (element("text"));

/** @type {number[]} the numbers of the lines on the page, in order */
const shown = [];

/** Puts a line in its place, unless it is there. @param {Line} line */
function show({ seq, from, text }) {
  const before = shown.findLastIndex(other => other <= seq);
  if (shown[before] === seq) return;
  shown.splice(before + 1, 0, seq);
  const lines = element("lines");
  const row = document.createElement("div");
  row.textContent = `${from}: ${text}`;
  lines.insertBefore(row, lines.children.item(before + 1));
  lines.scrollTop = lines.scrollHeight;
}

/** @param {string} name */
function join(name) {
  /** @type {import("/troupe.mjs").Socket<RoomSocket>} */
  const room = connect(`/rooms/lobby/live?${new URLSearchParams({ name })}`);
  room.onPush("said", show);
  room.onReset(async () => (await room.call("history", 0))?.forEach(show));
  room.onView("seats", seats => (element("seats").textContent = (seats ?? []).join(", ")));
  room.onStatus((status, cause) => {
    element("status").textContent = { connecting: "Connecting…", open: `You are ${name}`, closed: `Closed: ${cause?.message}` }[status];
    element("login").hidden = status !== "closed";
    element("say").hidden = status === "closed";
  });
  element("say").onsubmit = event => {
    event.preventDefault();
    const text = input.value;
    input.value = "";
    element("error").textContent = "";
    room.call("say", text).catch((/** @type {Error} */ error) => (element("error").textContent = `${error.message}: ${text}`));
  };
  element("room").hidden = false;
  input.focus();
}

const name = new URLSearchParams(location.search).get("name");
if (name) join(name);
