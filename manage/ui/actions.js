// The dialog for everything that needs the token. The token stays in its input and is not stored.

/** @import {Overview} from "./api.js" */
import { messageOf, reason, request } from "./api.js";
import { byId, h, render, visible } from "./dom.js";

/**
 * An action with run makes its own requests. It stops once say returns false, because the dialog was closed.
 * fields has the IDs of the groups of inputs that it needs.
 * @typedef {(headers: Record<string, string>, say: (text: string) => boolean) => Promise<void>} Run
 * @typedef {{label: string, effect: string, form?: Record<string, string>, danger?: boolean, run?: Run, fields?: string[]}} Action
 */

const dialog = byId("dialog", HTMLDialogElement);
const select = byId("operation", HTMLSelectElement);
const confirm = byId("confirm", HTMLButtonElement);
byId("close", HTMLElement).onclick = () => dialog.close();

/** @param {string} operation @param {string} effect @returns {Action} */
const change = (operation, effect, danger = false) => ({ label: operation, effect, form: { operation }, danger });

/** @param {string} title @param {string} path @param {Action[]} actions */
export function open(title, path, actions) {
  const outcome = h("span", {}); // a late response must not appear in the next dialog
  byId("outcome", HTMLElement).replaceChildren(outcome);
  render("title", title);
  select.replaceChildren(...actions.map((a) => h("option", {}, a.label)));
  const describe = () => {
    const { label, effect, danger, fields = [] } = actions[select.selectedIndex];
    for (const group of dialog.querySelectorAll(".fields")) group.toggleAttribute("hidden", !fields.includes(group.id));
    render("effect", effect);
    render("confirm", label);
    confirm.classList.toggle("danger", danger === true);
  };
  select.onchange = describe;
  describe();
  byId("action", HTMLFormElement).onsubmit = async (event) => {
    event.preventDefault();
    const { form, run } = actions[select.selectedIndex];
    const headers = { Authorization: `Bearer ${byId("token", HTMLInputElement).value.trim()}` };
    confirm.disabled = true;
    /** @param {string} text */
    const say = (text) => {
      outcome.textContent = visible(text);
      outcome.classList.remove("bad");
      return dialog.open && outcome.isConnected;
    };
    try {
      if (run) await run(headers, say);
      else if (form) say(messageOf(await request(path, { headers, method: "PUT", body: new URLSearchParams(form) })) ?? "Done");
      else say(await request(path, { headers })); // not parsed, because that would round 64-bit integers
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

/** @param {string} type */
export function manageDeadLetters(type) {
  const inputs = ["type", "id", "error"].map((name) => byId(`letter-${name}`, HTMLInputElement));
  for (const input of inputs) input.value = input.name === "type" ? type : "";
  let counted = { filter: "", until: 0 };
  /** @param {string} operation @param {boolean} dry @returns {Run} */
  const all = (operation, dry) => async (headers, say) => {
    const filter = String(new URLSearchParams(inputs.filter((i) => i.value !== "").map((i) => [i.name, i.value])));
    if (!dry && (filter !== counted.filter || counted.until === 0)) throw new Error("Make a dry run with these filters first.");
    const body = new URLSearchParams({ operation, dryRun: String(dry) });
    let [done, cancelled, kept, until, after] = [0, 0, 0, dry ? 0 : counted.until, 0];
    do {
      /** @type {{done: number, cancelled: number, kept: number, until: number, next?: number}} */
      const part = JSON.parse(await request(`dead-letters?${filter}&after=${after}&until=${until}`, { headers, method: "PUT", body }));
      [done, cancelled, kept, until, after] = [done + part.done, cancelled + part.cancelled, kept + part.kept, part.until, part.next ?? 0];
      const shown = say([
        dry ? `Matching: ${done + cancelled + kept}. Nothing was changed.` : `${operation}: ${done} done.`, after > 0 && "Working…",
        cancelled > 0 && `Cancelled reminders, which a retry discards: ${cancelled}.`,
        kept > 0 && `Reminders that may have been cancelled, to check and retry singly: ${kept}.`,
      ].filter(Boolean).join("\n"));
      if (!shown) return;
    } while (after > 0);
    counted = { filter, until };
  };
  open("Dead letters", "", [
    { label: "Dry run", effect: "Counts the dead letters that match. Then choose Retry or Discard.", run: all("Retry", true) },
    { label: "Retry", effect: "Puts them at the end of their inboxes, each entity's in order. Closing this dialog stops it.", run: all("Retry", false) },
    { label: "Discard", effect: "Deletes them permanently. Closing this dialog stops it.", run: all("Discard", false), danger: true },
  ].map((action) => ({ ...action, fields: ["letter-filter"] })));
}

/** @param {string} type @param {string} queryId */
export function manageFailingMessage(type, queryId) {
  open("Failing message", `inbox?type=${encodeURIComponent(type)}&id=${queryId}`, [{
    label: "Set aside", form: { operation: "SetAside" }, danger: true,
    effect: "Makes it a dead letter, so that later messages run before it. If it is a request or the call of a run, that fails.",
  }]);
}

/** @param {string} name */
export function manageProjection(name) {
  const path = `projections/${encodeURIComponent(name)}`;
  /** @type {Run} */
  const skip = async (headers, say) => {
    const body = new URLSearchParams({ operation: "Skip", entity: byId("skip-entity", HTMLInputElement).value, seq: byId("skip-seq", HTMLInputElement).value });
    await request(path, { headers, method: "PUT", body });
    say("The projection is past the event.");
  };
  open(`Projection ${name}`, path, [
    change("Pause", "Stops reading events."),
    change("Resume", "Continues reading events."),
    change("Rebuild", "Resets the read model. It is incomplete until all events are replayed.", true),
    { label: "Skip", effect: "Passes over the event that its failure names. The read model lacks it until a rebuild.", run: skip, fields: ["skip-event"], danger: true },
    change("Retire", "Stops it. Deleted events that only this projection retains are erased.", true),
  ]);
}
