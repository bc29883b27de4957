// The dialog that reads, replaces or erases an entity's state. States stay text, because parsing would round 64-bit integers.

/** @import {Run} from "./actions.js" */
import { open } from "./actions.js";
import { messageOf, request } from "./api.js";
import { byId, indent } from "./dom.js";
import { unescapeId } from "./route.js";

/** @param {string} type @param {string} queryId @param {number} seq as the page shows it @param {() => void} changed */
export function repairEntity(type, queryId, seq, changed) {
  const query = `type=${encodeURIComponent(type)}&id=${queryId}`;
  const key = crypto.getRandomValues(new Uint32Array(4)).join("-");
  const editor = byId("state-text", HTMLTextAreaElement);
  const at = byId("state-seq", HTMLInputElement);
  editor.value = at.value = "";
  /** @type {Run} */
  const read = async (headers, say) => {
    const text = await request(`entity/state?${query}${at.value && `&seq=${encodeURIComponent(at.value.trim())}`}`, { headers });
    const shown = say("To change it, edit the state and choose Set.");
    if (shown) editor.value = indent(text);
  };
  /** @param {string} method @param {string} path @returns {Run} */
  const change = (method, path) => async (headers, say) => {
    const text = await request(`${path}&key=${key}`, { headers, method, body: method === "PUT" ? editor.value : null });
    const shown = say(messageOf(text) ?? text);
    if (shown) changed();
  };
  open(`Repair ${type} ${unescapeId(queryId)}`, "", [
    { label: "Get", effect: "Reads the whole state. An event-sourced entity also has earlier ones.", run: read, fields: ["state-at", "state-editor"] },
    { label: "Set", effect: "Replaces the state, unless the entity has changed since seq. A missing field becomes zero.", run: change("PUT", `entity/state?${query}`), fields: ["state-editor"], danger: true },
    { label: "Erase", effect: "Permanently deletes the entity's state, events, reminders and dead letters.", run: change("DELETE", `entity?${query}&seq=${seq}`), danger: true },
  ]);
}
