// The dialog for everything that needs the token. The token stays in its input and is not stored.

/** @import {Overview} from "./api.js" */
import { messageOf, reason, request } from "./api.js";
import { byId, h, render, visible } from "./dom.js";

/** @typedef {{label: string, effect: string, form?: Record<string, string>, danger?: boolean}} Action */

const dialog = byId("dialog", HTMLDialogElement);
const select = byId("operation", HTMLSelectElement);
const confirm = byId("confirm", HTMLButtonElement);
byId("close", HTMLElement).onclick = () => dialog.close();

/** @param {string} operation @param {string} effect @returns {Action} */
const change = (operation, effect, danger = false) => ({ label: operation, effect, form: { operation }, danger });

/** @param {string} title @param {string} path @param {Action[]} actions */
function open(title, path, actions) {
  const outcome = h("span", {}); // a late response must not appear in the next dialog
  byId("outcome", HTMLElement).replaceChildren(outcome);
  render("title", title);
  select.replaceChildren(...actions.map((a) => h("option", {}, a.label)));
  const describe = () => {
    const { label, effect, danger } = actions[select.selectedIndex];
    render("effect", effect);
    render("confirm", label);
    confirm.classList.toggle("danger", danger === true);
  };
  select.onchange = describe;
  describe();
  byId("action", HTMLFormElement).onsubmit = async (event) => {
    event.preventDefault();
    const { form } = actions[select.selectedIndex];
    const headers = { Authorization: `Bearer ${byId("token", HTMLInputElement).value.trim()}` };
    confirm.disabled = true;
    try {
      const body = await request(path, form ? { headers, method: "PUT", body: new URLSearchParams(form) } : { headers });
      // Stored data is not parsed, because that would round 64-bit integers.
      outcome.textContent = visible(form ? (messageOf(body) ?? "Done") : body);
      outcome.classList.remove("bad");
    } catch (error) {
      outcome.textContent = visible(reason(error));
      outcome.classList.add("bad");
    }
    confirm.disabled = false;
  };
  dialog.showModal();
}

/** @param {string} cluster @param {string} address */
export function manageMember(cluster, address) {
  open(`Member ${address}`, `cluster/members/${encodeURIComponent(`${cluster}@${address}`)}`, [
    change("Drain", "Moves all shards off the node. It remains a member."),
    change("Resume", "Lets a drained node host shards again."),
    change("Leave", "The node hands off its shards and stops.", true),
    change("Down", "Removes the node without a handoff; its in-memory state is lost. If it is unreachable, stop its process first.", true),
  ]);
}

/** @param {Overview} overview @param {string} type @param {string} shard @param {string} home */
export function manageShard(overview, type, shard, home) {
  open(`Shard ${shard} of ${type} on ${home}`, `cluster/shards/${encodeURIComponent(type)}/${encodeURIComponent(shard)}`, [
    ...overview.nodes.filter((n) => n.address !== home && n.reachable).map((n) => ({
      label: `Move to ${n.address}`, effect: "Hands the shard off and pins it there.", form: { operation: "Move", to: n.address },
    })),
    change("Release", "Unpins the shard and lets the cluster place it."),
  ]);
}

/** @param {number} id */
export function manageDeadLetter(id) {
  open(`Dead letter ${id}`, `dead-letters/${id}`, [
    { label: "Show", effect: "Shows the whole error, and the payload in base64." },
    change("Retry", "Puts the message back in its inbox."),
    change("Discard", "Deletes the message permanently.", true),
  ]);
}

/** @param {string} name */
export function manageProjection(name) {
  open(`Projection ${name}`, `projections/${encodeURIComponent(name)}`, [
    change("Pause", "Stops reading events."),
    change("Resume", "Continues reading events."),
    change("Rebuild", "Resets the read model. It is incomplete until all events are replayed.", true),
  ]);
}
