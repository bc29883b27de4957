// Finds an ID, or the start of one, in all types and workflows.
/** @import {Fields, Page} from "./route.js" */
import { hasToken, json, reason, Refused } from "./api.js";
import { h } from "./dom.js";
import { typesOf } from "./entities.js";
import { Resource } from "./resource.js";
import { query, subjectUrl, unescapeId, url, workflowPrefix } from "./route.js";
import { tokenNotice } from "./token.js";
import { card, errorText, heading, link, row, table } from "./widgets.js";
import { findRuns } from "./workflows.js";

const perType = 10;

/** A list of IDs needs the token, and has an exact match first. Runs can also be listed without it. @param {string} type @param {string} prefix */
async function matches(type, prefix) {
  const workflow = type.startsWith(workflowPrefix) && type.slice(workflowPrefix.length);
  const all = workflow ? url("runs", { workflow, prefix }) : url("entities", { type, prefix });
  if (!hasToken()) {
    const { items, next } = workflow ? await findRuns(workflow, { prefix }, perType) : { items: [], next: "" };
    return { items, more: next && all };
  }
  /** @type {{ids: string[], queryIds: string[], next?: string}} */
  const { ids, queryIds, next } = await json(`entities?${query({ type, prefix })}&limit=${perType}`);
  return { items: ids.map((id, i) => ({ id, queryId: queryIds[i] })), more: next && all };
}

/** @param {string} type @param {string} prefix */
async function resultOf(type, prefix) {
  try {
    return { type, error: "", ...(await matches(type, prefix)) };
  } catch (error) {
    return { type, error: error instanceof Refused && error.status === 404 ? "This node cannot list its IDs." : reason(error), items: [], more: "" };
  }
}

/** @param {Fields} fields @returns {Page} */
export function searchPage({ id = "" }) {
  /** @type {string[]} */
  let types = [];
  const prefix = unescapeId(id);
  const results = new Resource(() => Promise.all(types.map((type) => resultOf(type, prefix))));
  return {
    title: `Search ${prefix}`,
    view: (o) => {
      types = typesOf(o);
      return [
        heading({ title: `IDs that begin with ${prefix}` }), tokenNotice("Stored entities"),
        card({ id: "found", title: "Entities and runs" }, results.show((all) => [table(["Type", "IDs"], all.filter((r) => r.items.length > 0 || r.more || r.error).map((r) => [
          r.type, row(...r.items.map((e) => link(e.id, subjectUrl(r.type, e.queryId))), r.more && link("more…", r.more), errorText(r.error)),
        ]), "Nothing that is stored matches.")])),
        card({ id: "exact", title: "Open this exact ID", note: "also if it is only in memory" }, h("div", { class: "padded" }, row(...types.map((type) => link(type, subjectUrl(type, id)))))),
      ];
    },
  };
}
