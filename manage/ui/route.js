// The URL of a run or an entity. It is a fragment, so that it works behind any proxy. An ID stays
// percent-encoded, because it may have bytes that are not UTF-8.

import { h } from "./dom.js";

/** @typedef {{workflow?: string, type?: string, id: string, queryId: string}} Place */

/** @param {string} id */
export const escapeId = (id) => String(new URLSearchParams({ id })).slice("id=".length);

/** @param {string} queryId */
export const unescapeId = (queryId) => new URLSearchParams(`id=${queryId}`).get("id") ?? "";

/** @param {string} name @param {string} queryId */
export const runUrl = (name, queryId) => `#workflow=${escapeId(name)}&id=${queryId}`;

/** @param {string} type @param {string} queryId */
export const entityUrl = (type, queryId) => `#type=${escapeId(type)}&id=${queryId}`;

/** @param {string} label @param {string} href */
export const link = (label, href) => h("a", { class: "link", href, title: label }, label);

/** @returns {Place} what the URL names */
export function currentPlace() {
  const fields = new URLSearchParams(location.hash.slice(1));
  const queryId = (/[#&]id=([^&]*)/.exec(location.hash)?.[1] ?? "").replaceAll("#", "%23").replaceAll(";", "%3B");
  return { workflow: fields.get("workflow") ?? undefined, type: fields.get("type") ?? undefined, id: unescapeId(queryId), queryId };
}

/** Goes to a fragment, or with "" to the overview. The window gets a hashchange event in either case. @param {string} hash */
export function go(hash) {
  if (hash !== location.hash) history.pushState(null, "", hash || location.pathname + location.search);
  dispatchEvent(new HashChangeEvent("hashchange"));
}
