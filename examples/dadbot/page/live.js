// @ts-check
// Receives server-sent events: changes of the open chat, and the cluster's totals.

/** @type {EventSource | undefined} */
let source;

/**
 * Replaces the current stream. A hidden tab has none, because browsers allow few connections.
 * @param {string} chat
 * @param {() => void} changed
 * @returns {void}
 */
export function follow(chat, changed) {
  source?.close();
  if (document.hidden) return;
  const mine = (source = new EventSource("/events?chat=" + encodeURIComponent(chat)));
  mine.addEventListener("chat", changed);
  mine.addEventListener("stats", (e) => showStats(JSON.parse(e.data)));
  mine.addEventListener("error", () => {
    mine.close();
    setTimeout(() => source === mine && follow(chat, changed), 3000);
  });
}

/** @returns {boolean} */
export function connected() {
  return source?.readyState === EventSource.OPEN;
}

/**
 * @param {{messages: number, jokes: number}} stats
 * @returns {void}
 */
function showStats({ messages, jokes }) {
  /** @type {(n: number, noun: string) => string} */
  const count = (n, noun) => `${n.toLocaleString()} ${noun}${n === 1 ? "" : "s"}`;
  document.getElementById("stats")?.replaceChildren(`${count(messages, "message")} and ${count(jokes, "joke")} in all chats`);
}
