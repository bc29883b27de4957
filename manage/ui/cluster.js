// The page of members and their shards.
/** @import {Page} from "./route.js" */
/** @import {EntityType, Member, Overview} from "./types.js" */
import { put } from "./api.js";
import { actionButton, ask } from "./dialog.js";
import { h } from "./dom.js";
import { duration, plural, sum } from "./format.js";
import { homes, keyOf } from "./moves.js";
import { waitItem } from "./problems.js";
import { badge, button, card, heading, row, select } from "./widgets.js";

const highlightMillis = 20_000;
const manyShards = 150; // of a type on one node; more get smaller cells, to leave room for the other types

/** @param {Overview} o @param {Member} node */
const memberButtons = (o, { address, drained }) => [
  drained ? { label: "Resume", effect: "Lets a drained node host shards again." } : { label: "Drain", effect: "Moves all shards off the node. It remains a member." },
  { label: "Leave", effect: "The node hands off its shards and stops.", danger: true },
  { label: "Down", effect: "Removes the node without a handoff; its in-memory state is lost. If it is unreachable, stop its process first.", danger: true },
].map((action) => actionButton({
  ...action, subject: address, run: () => put(`cluster/members/${encodeURIComponent(`${o.cluster}@${address}`)}`, { operation: action.label }),
}));

/** @param {Overview} o @param {string} type @param {string} shard @param {string} home */
const moveShard = (o, type, shard, home) => ask({
  label: "Move", subject: `shard ${shard} of ${type}`, effect: `The shard is on ${home}. A move hands it off, and pins it to the chosen node.`,
  fields: () => [select("To", "to", [...o.nodes.filter((n) => n.address !== home && n.reachable).map((n) => n.address), ["", "Unpin it, and let the cluster place it"]], home)],
  run: ({ values: { to } }) => put(`cluster/shards/${encodeURIComponent(type)}/${encodeURIComponent(shard)}`, to ? { operation: "Move", to } : { operation: "Release" }),
});

/** @param {Event} event */
function moveFocus(event) {
  const cell = event.target;
  if (!(cell instanceof HTMLElement && event instanceof KeyboardEvent)) return;
  const next = { ArrowLeft: cell.previousSibling, ArrowRight: cell.nextSibling, Home: cell.parentNode?.firstChild, End: cell.parentNode?.lastChild }[event.key];
  if (!(next instanceof HTMLElement)) return;
  event.preventDefault();
  next.focus();
}

/** @param {Overview} o @param {Member} node @param {EntityType} type @param {number} fullest the most entities in any shard */
function shardGroup(o, node, type, fullest) {
  const cells = type.shards.map(({ shardId, numEntities }, i) => {
    const home = homes.get(keyOf(type.name, shardId));
    const moved = Date.parse(o.at) - (home?.movedAt ?? 0) < highlightMillis;
    return button("", () => moveShard(o, type.name, shardId, node.address), {
      class: `shard load${Math.ceil((3 * numEntities) / fullest)}${moved ? " moved" : ""}`, tabindex: i === 0 ? 0 : -1,
      title: `Shard ${shardId}: ${plural(numEntities, "entity", "entities")}${moved ? `, moved from ${home?.from}` : ""}`,
    });
  });
  const entities = plural(sum(type.shards.map((s) => s.numEntities)), "entity", "entities");
  return h("div", {}, h("small", {}, `${type.name} · ${plural(cells.length, "shard", "shards")} · ${entities}`),
    h("div", { class: cells.length > manyShards ? "shards many" : "shards", role: "toolbar", "aria-label": `Shards of ${type.name} on ${node.address}`, onkeydown: moveFocus }, ...cells));
}

/** @param {Overview} o @param {Member} node @param {number} fullest */
const member = (o, node, fullest) => h("article", { class: node.error && !node.types ? "card node silent" : "card node" },
  h("header", {}, h("h2", {}, node.address), row(...memberButtons(o, node))),
  h("div", { class: "padded stack" },
    row(badge(node.status, { Up: "good", Down: "bad" }[node.status] ?? "warn"), !node.reachable && badge("Unreachable", "bad"), node.drained && badge("Drained", "warn"),
      node.leader && badge("Leader", "running"), o.versions?.[node.address] && badge(`Version ${o.versions[node.address]}`, ""),
      node.release && badge(`Troupe ${node.release}`, ""),
      o.uptimeSeconds?.[node.address] !== undefined && badge(`Uptime ${duration(Math.max(1, o.uptimeSeconds[node.address]))}`, ""), h("small", {}, node.roles?.join(", "))),
    node.error && h("p", { class: "warn" }, `No report: ${node.error}`),
    ...(node.types ?? []).filter((type) => type.shards.length > 0).map((type) => shardGroup(o, node, type, fullest))));

/** @returns {Page} */
export const clusterPage = () => ({
  title: "Cluster",
  view: (o) => {
    const shards = o.nodes.flatMap((n) => n.types ?? []).flatMap((t) => t.shards);
    const fullest = shards.reduce((most, s) => Math.max(most, s.numEntities), 1);
    /** @param {string} kind */
    const sample = (kind) => h("i", { class: `shard ${kind}` });
    return [
      heading({ title: "Cluster", status: badge(`${plural(o.nodes.length, "member", "members")}, ${plural(shards.length, "shard", "shards")}`, "") },
        ...["load0", "load2", "load3"].map(sample), h("small", {}, "active entities"), sample("moved"), h("small", {}, "just moved")),
      o.lost && card({ id: "lost", title: "Lost members" }, h("ul", {}, ...o.lost.map((w) => waitItem(w)))),
      h("div", { id: "nodes", class: (shards.length > 300 || o.nodes.length > 9) && "dense" }, ...o.nodes.map((node) => member(o, node, fullest))),
    ];
  },
});
