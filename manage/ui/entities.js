// Browses the stored entities of a type, by ID or by an index.
/** @import {Fields, Page} from "./route.js" */
/** @import {Overview} from "./types.js" */
import { hasToken, json } from "./api.js";
import { h } from "./dom.js";
import { Resource } from "./resource.js";
import { escapeId, query, subjectUrl, url, workflowPrefix } from "./route.js";
import { tokenNotice } from "./token.js";
import { badge, card, empty, excerpt, filters, heading, input, link, pager, select, table } from "./widgets.js";

/** @typedef {{entries: {id: string, queryId: string, key?: string, value?: string}[], next?: string}} Matches */

/** @type {Resource<{indexes: {type: string, name: string, unique: boolean, state: string, progress?: string}[]}>} */
const indexes = new Resource(() => json("indexes"), 15);

/** Reports whether Troupe keeps a type for itself. A workflow is the application's. @param {string} name */
export const isOwnType = (name) => /^(task|limit|stream|projection|troupe)\./.test(name);

/** Returns the application's types and workflows. @param {Overview} o */
export const typesOf = (o) =>
  [...new Set(o.nodes.flatMap((n) => n.types ?? []).map((t) => t.name))].filter((name) => !isOwnType(name)).sort();

/** Reports whether all members have answered, and none has joined a type. @param {Overview} o @param {string} type */
export const isUnknown = ({ nodes }, type) => nodes.every((n) => !n.error && !n.types?.some((t) => t.name === type));

/** @param {string} type */
export const unknownNotice = (type) => h("p", { class: "notice bad" }, `There is no such type: no member has joined "${type}".`);

/** Splits at spaces, except inside double quotes, where a backslash escapes the next character. @param {string} text */
const partsOf = (text) => [...text.matchAll(/"((?:[^"\\]|\\.)*)"|\S+/g)].map((m) => m.at(1)?.replace(/\\(.)/g, "$1") ?? m[0]);

/** @param {Fields} fields @returns {Promise<Matches>} */
async function search({ type, index, prefix = "", after }) {
  if (index) return json(`indexes/entries?${query({ type, name: index, after, limit: "20" })}${partsOf(prefix).map((part) => `&prefix=${escapeId(part)}`).join("")}`);
  /** @type {{ids: string[], queryIds?: string[], next?: string}} */
  const { ids, queryIds, next } = await json(`entities?${query({ type, prefix, after, limit: "60" })}`);
  return { entries: ids.map((id, i) => ({ id, queryId: queryIds?.[i] ?? escapeId(id) })), next };
}

/** @param {Fields} fields @param {Matches} matches */
function results({ type = "", index }, { entries, next }) {
  if (entries.length === 0) return empty(next ? "The entities on this page have been deleted." : "No stored entity matches.");
  if (!index) return h("ul", { class: "ids" }, ...entries.map((e) => h("li", {}, link(e.id, subjectUrl(type, e.queryId)))));
  return table(["Key", "Entity", "Value"], entries.map((e) => [h("code", {}, e.key), link(e.id, subjectUrl(type, e.queryId)), excerpt({ text: e.value ?? "" }, false)]));
}

const indexCard = () => card({ id: "indexes", title: "Indexes" }, indexes.show((all) => [
  table(["Index", "Type", "Unique", "State", "Progress"], all.indexes.map((x) => [
    link(x.name, url("entities", { type: x.type, index: x.name })), x.type, x.unique ? "yes" : "no", badge(x.state, x.state === "ready" ? "good" : "warn"), x.progress,
  ]), "No type has an index."),
]));

/** @param {Fields} given @returns {Page} */
export function entitiesPage(given) {
  const fields = { ...given };
  const matches = new Resource(() => search(fields));
  /** @param {Overview} o */
  const view = (o) => {
    const types = typesOf(o).filter((name) => !name.startsWith(workflowPrefix));
    fields.type ??= types.at(0);
    const { type, index, prefix } = fields;
    if (!type) return [heading({ title: "Entities" }), empty("No member has joined an entity type.")];
    const own = indexes.read()?.indexes.filter((x) => x.type === type).map((x) => [x.name, `Index ${x.name}`]) ?? [];
    return [
      heading({ title: "Entities" }),
      filters((values) => url("entities", values.type === type ? values : { type: values.type }),
        select("Type", "type", [...new Set([...types, type])], type), select("Browse by", "index", [["", "ID"], ...own], index),
        input(index ? "First parts of the key" : "ID begins with", "prefix", { value: prefix, "data-index": index, placeholder: index && 'ann "New York" 7' })),
      isUnknown(o, type) && unknownNotice(type), tokenNotice("Stored entities"),
      hasToken() && card({ id: "entities", title: type }, matches.show((page) => [results(fields, page), pager("entities", fields, page.next)])),
      indexCard(),
    ];
  };
  return { title: "Entities", view };
}
