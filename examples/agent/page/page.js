// @ts-check
// Shows one chat: a watch gives its turns, and a stream the answer in progress.

/** @typedef {{question: string, answer: string, status: string, proposal?: {id: string, note: string}}} Turn */

const element = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const input = (/** @type {string} */ id) => /** @type {HTMLInputElement} */ (element(id));
const showError = (/** @type {string} */ text) => element("error").replaceChildren(text);

const [, tenant, user] = document.cookie.match(/(?:^|; )agent-token=([\w-]+)\.([\w-]+)\./) ?? [];
const number = Number(new URLSearchParams(location.search).get("chat")) || 1;
const chat = `/tenants/${tenant}/users/${user}/chats/${number}`;
const list = element("turns");

/** @type {EventSource | undefined} */
let tokens;

/** @returns {void} */
function watch() {
  const events = new EventSource(chat);
  events.onopen = () => showError("");
  events.onmessage = (e) => show(JSON.parse(e.data).turns ?? []);
  events.addEventListener("deleted", () => show([]));
  events.onerror = () => {
    const refused = events.readyState === EventSource.CLOSED; // otherwise the browser reconnects
    showError(refused ? "The service refuses this chat. If that lasts, check your token." : "Reconnecting…");
    if (refused) setTimeout(watch, 3000);
  };
}

/** @param {Turn[]} turns */
function show(turns) {
  tokens?.close();
  list.replaceChildren();
  for (const [i, turn] of turns.entries()) {
    addParagraph("question", turn.question);
    const answer = addParagraph(`answer ${turn.status}`, turn.answer);
    if (turn.status === "running") stream(i + 1, answer);
  }
  const { status, proposal } = turns.at(-1) ?? {};
  element("send").toggleAttribute("disabled", status === "running");
  element("stop").toggleAttribute("disabled", status !== "running");
  element("proposal").hidden = !proposal;
  element("note").textContent = proposal?.note ?? "";
  element("approve").onclick = () => post("decide", { proposal: proposal?.id, approved: true });
  element("decline").onclick = () => post("decide", { proposal: proposal?.id, approved: false });
  list.scrollTop = list.scrollHeight;
}

/** @type {(className: string, textContent: string) => HTMLElement} */
function addParagraph(className, textContent) {
  return list.appendChild(Object.assign(document.createElement("p"), { className, textContent }));
}

/**
 * Shows the text of a turn's latest model call.
 * @param {number} turn
 * @param {HTMLElement} answer
 */
function stream(turn, answer) {
  if (!answer.isConnected) return;
  const events = new EventSource(`${chat}/turns/${turn}/tokens`);
  tokens = events;
  let step = "";
  events.onmessage = (e) => {
    answer.append(JSON.parse(e.data));
    list.scrollTop = list.scrollHeight;
  };
  events.addEventListener("step", (e) => {
    if (e.data !== step) answer.replaceChildren();
    step = e.data;
  });
  events.addEventListener("reset", () => answer.replaceChildren());
  events.addEventListener("end", () => events.close());
  events.addEventListener("problem", () => {
    events.close(); // the browser would send the same cursor again
    setTimeout(() => stream(turn, answer), 1000);
  });
  events.onerror = () => {
    if (events.readyState === EventSource.CLOSED) setTimeout(() => stream(turn, answer), 1000);
  };
}

/**
 * @param {string} action
 * @param {object} body
 * @param {Record<string, string>} [headers]
 * @returns {Promise<"done" | "refused" | "unknown">}
 */
async function post(action, body, headers) {
  try {
    const response = await fetch(`${chat}/${action}`, { method: "POST", body: JSON.stringify(body), headers, signal: AbortSignal.timeout(30000) });
    const result = await response.json();
    showError(response.ok ? "" : (result.detail ?? result.title));
    if (response.ok) return "done";
    return response.status < 500 ? "refused" : "unknown";
  } catch {
    showError("The service did not answer. Please try again.");
    return "unknown";
  }
}

/** The question whose outcome is not known yet. Sending it again uses the same key. */
let pending = { text: "", key: "" };

element("ask").onsubmit = async (e) => {
  e.preventDefault();
  const text = input("text").value;
  if (text !== pending.text) pending = { text, key: crypto.getRandomValues(new Uint32Array(4)).join("-") };
  const outcome = await post("ask", { text }, { "Idempotency-Key": pending.key });
  if (outcome !== "unknown") pending = { text: "", key: "" };
  if (outcome === "done" && input("text").value === text) input("text").value = "";
};

/** @param {string} token */
function setToken(token) {
  document.cookie = `agent-token=${token}; SameSite=Strict${location.protocol === "https:" ? "; Secure" : ""}`;
  location.reload();
}

element("sign-in").onsubmit = (e) => {
  e.preventDefault();
  const token = input("token").value.trim();
  if (/^[\w-]+\.[\w-]+\.\w+$/.test(token)) setToken(token);
  else showError("A token has the form TENANT.USER.SIGNATURE.");
};
element("sign-out").onclick = () => setToken("");
element("stop").onclick = () => post("stop", {});

if (user) {
  element("who").textContent = `${user}@${tenant}, chat ${number}`;
  element("previous").setAttribute("href", `?chat=${number - 1}`);
  element("previous").hidden = number <= 1;
  element("next").setAttribute("href", `?chat=${number + 1}`);
  element("account").hidden = false;
  element("ask").hidden = false;
  watch();
} else {
  element("sign-in").hidden = false;
}

export {};
