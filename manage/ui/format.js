// Formats numbers, times and JSON as text.

const exact = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });

/** @param {number} n */
export const count = (n) => (n >= 10 && n < 100_000 ? exact : compact).format(n);

/** @param {number} n @param {string} one @param {string} many */
export const plural = (n, one, many) => `${count(n)} ${n === 1 ? one : many}`;

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds === 0) return "0";
  if (seconds < 0.001) return `${count(seconds * 1e6)} µs`;
  if (seconds < 1) return `${count(seconds * 1e3)} ms`;
  if (seconds < 7200) return seconds < 120 ? `${count(seconds)} s` : `${count(seconds / 60)} min`;
  return seconds < 172_800 ? `${count(seconds / 3600)} h` : `${count(seconds / 86_400)} d`;
}

/** @param {string} time */
export const ago = (time) => duration(Math.max(1, Math.round((Date.now() - Date.parse(time)) / 1000)));

const zones = new Intl.DateTimeFormat("en", { timeZoneName: "short" });

/** @param {string | number} time */
const zone = (time) => zones.formatToParts(new Date(time).getTime() || 0).find((part) => part.type === "timeZoneName")?.value;

/** Formats a local date and time. @param {string} time */
export const localTime = (time) => new Date(time).toLocaleString("sv");

/** Formats a local date and time with its zone. @param {string} time */
export const moment = (time) => `${localTime(time)} ${zone(time)}`;

/** Indents JSON, which may be cut short. It does not parse it, because that would round 64-bit integers. @param {string} json */
export function indent(json) {
  let depth = 0;
  return json.replace(/"(?:[^"\\]|\\.)*"?|\[\]|\{\}|[[\]{},:]/g, (token) => {
    if (token === "{" || token === "[") depth++;
    if (token === "}" || token === "]") depth--;
    const line = `\n${"  ".repeat(Math.min(Math.max(depth, 0), 20))}`;
    return { "{": token + line, "[": token + line, ",": token + line, "}": line + token, "]": line + token, ":": ": " }[token] ?? token;
  });
}

/** @param {string | number} time */
export const clock = (time) => `${new Date(time).toTimeString().slice(0, 8)} ${zone(time)}`;

/** @param {number[]} numbers */
export const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);

/** @param {string} text */
export const firstLine = (text) => text.split("\n")[0];

/** @param {string} uri of a node */
export const hostPort = (uri) => uri.slice(uri.lastIndexOf("@") + 1);
