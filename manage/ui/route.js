// The URLs of the pages. They are fragments, so that they work behind any proxy. The field "id" stays
// percent-encoded everywhere, because an ID may have bytes that are not UTF-8.
/** @import {Child} from "./dom.js" */
/** @import {Overview} from "./types.js" */

/** @typedef {Record<string, string | undefined>} Fields */
/** @typedef {{title: string, view: (overview: Overview) => Child[]}} Page */

/** This and a workflow's name are the entity type of its runs. */
export const workflowPrefix = "workflow.";

/** @param {string} id */
export const escapeId = (id) => String(new URLSearchParams({ id })).slice("id=".length);

/** @param {string} queryId */
export const unescapeId = (queryId) => new URLSearchParams(`id=${queryId}`).get("id") ?? "";

/** Encodes the fields that are not empty. @param {Fields} fields */
export const query = (fields) =>
  Object.entries(fields).flatMap(([name, value]) => (value ? [`${name}=${name === "id" ? value : escapeId(value)}`] : [])).join("&");

/** @param {string} page @param {Fields} fields */
export const url = (page, fields = {}) => `#/${page}?${query(fields)}`.replace(/\?$/, "");

/** Returns the URL of an entity, or of the run that it stores. @param {string} type @param {string} id */
export const subjectUrl = (type, id) =>
  type.startsWith(workflowPrefix) ? url("run", { workflow: type.slice(workflowPrefix.length), id }) : url("entity", { type, id });

/** Reads the current URL. A fragment that has only fields names a run or an entity. */
export function currentPlace() {
  const [, page, rest = ""] = /^#(?:\/([^?]*)\??)?(.*)/.exec(location.hash) ?? [];
  const id = /(?:^|&)id=([^&]*)/.exec(rest)?.[1].replaceAll("#", "%23").replaceAll(";", "%3B");
  /** @type {Fields} */
  const fields = { ...Object.fromEntries(new URLSearchParams(rest)), id };
  return { page: page || (!id ? "overview" : fields.workflow ? "run" : "entity"), fields };
}

/** Shows a page, or reloads the current one. @param {string} hash */
export function go(hash) {
  if (hash !== location.hash) history.pushState(null, "", hash);
  dispatchEvent(new HashChangeEvent("hashchange"));
}
