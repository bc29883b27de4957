// Element construction and formatting. Strings always become text nodes, never markup.

/** @typedef {Node | string | false | undefined} Child */

const svgTags = new Set(["svg", "path", "line", "rect", "text"]);

/** @template {Element} T @param {string} id @param {new () => T} kind */
export function byId(id, kind) {
  const element = document.getElementById(id);
  if (!(element instanceof kind)) throw new Error(`missing element #${id}`);
  return element;
}

/** Escapes characters that are invisible or reorder the text around them, as the CLI does. @param {string} text */
export const visible = (text) =>
  text.replace(/(?!\n)[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);

/** @param {string} tag @param {Record<string, string | number>} attributes @param {Child[]} children */
export function h(tag, attributes, ...children) {
  const element = svgTags.has(tag) ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, name === "title" ? visible(String(value)) : String(value));
  for (const child of children) if (child) element.append(typeof child === "string" ? visible(child) : child);
  return element;
}

/** @param {string} label @param {() => void} click @param {Record<string, string | number>} [attributes] */
export function button(label, click, attributes) {
  const element = h("button", { type: "button", class: "link", ...attributes }, label);
  element.onclick = click;
  return element;
}

/**
 * Updates an element's content in place, which preserves focus, selection and scroll position.
 * @param {string} id
 * @param {Child[]} children
 */
export function render(id, ...children) {
  patch(byId(id, Element), h("div", {}, ...children));
}

/** @param {Element} parent @param {Element} wanted */
function patch(parent, wanted) {
  const before = [...parent.childNodes];
  const after = [...wanted.childNodes];
  for (const extra of before.slice(after.length)) extra.remove();
  for (const [i, next] of after.entries()) {
    const old = before.at(i);
    if (!old) {
      parent.append(next);
    } else if (old instanceof Element && next instanceof Element && old.tagName === next.tagName) {
      for (const name of old.getAttributeNames()) if (!next.hasAttribute(name)) old.removeAttribute(name);
      for (const { name, value } of next.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
      if (old instanceof HTMLElement && next instanceof HTMLElement) old.onclick = next.onclick;
      patch(old, next);
    } else if (!old.isEqualNode(next)) {
      old.replaceWith(next);
    }
  }
}

/** @param {string[]} columns @param {Child[][]} rows @param {string} empty */
export function table(columns, rows, empty) {
  if (rows.length === 0) return h("p", { class: "empty" }, empty);
  return h("table", {},
    h("thead", {}, h("tr", {}, ...columns.map((name) => h("th", { scope: "col" }, name)))),
    h("tbody", {}, ...rows.map((row) => h("tr", {}, ...row.map((cell) => h("td", {}, cell))))));
}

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

/** Formats a local date and time. @param {string} time */
export const moment = (time) => new Date(time).toLocaleString("sv");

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

/** @param {import("./api.js").Excerpt} value */
export const excerpt = ({ text, truncated }, indented = true) =>
  h("pre", { class: "value scroll" }, indented && /^[[{]/.test(text) ? indent(text) : text, truncated && h("small", {}, " … truncated"));

/** @param {string | number} time */
export const clock = (time) => new Date(time).toTimeString().slice(0, 8);

/** @param {number[]} numbers */
export const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);
