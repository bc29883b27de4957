// The map of shards by member.

/** @import {EntityType, Entry, Member, Overview} from "./api.js" */
import { manageMember, manageShard } from "./actions.js";
import { button, byId, h, plural, render, sum } from "./dom.js";

const highlightMillis = 20_000;
const groupMillis = 30_000;
const maxMoves = 100;
const maxAnimations = 200;
const manyShards = 150; // of a type on one node; more get smaller cells, to leave room for the other types
const map = byId("nodes", HTMLElement);

/** @type {Map<string, {node: string, from?: string, movedAt?: number, left?: number, top?: number}>} */
const homes = new Map();

/** @param {string} type @param {string} shard */
const keyOf = (type, shard) => JSON.stringify([type, shard]);

/** @type {{at: string, type: string, from: string, to: Set<string>, shards: number}[]} */
let moves = [];

/**
 * Groups the moves off one node, so that they do not bury their cause in the timeline.
 * @param {string} at @param {string} type @param {string} from @param {string} to
 */
function recordMove(at, type, from, to) {
  const group = moves.findLast((m) => m.type === type && m.from === from && Date.parse(at) - Date.parse(m.at) < groupMillis);
  if (group) {
    group.to.add(to);
    group.shards++;
  } else {
    moves = [...moves, { at, type, from, to: new Set([to]), shards: 1 }].slice(-maxMoves);
  }
}

/** @returns {Entry[]} */
export function recentMoves() {
  return moves.map(({ at, type, from, to, shards }) => ({
    at, warning: false,
    text: `${plural(shards, "shard", "shards")} of ${type} moved from ${from} to ${to.size > 1 ? `${to.size} nodes` : [...to][0]}`,
  }));
}

/** Records where each shard is. @param {Overview} overview */
function track(overview) {
  const placed = overview.nodes.flatMap((n) => (n.types ?? []).flatMap((t) =>
    t.shards.map((s) => ({ key: keyOf(t.name, s.shardId), type: t.name, node: n.address }))));
  // Reports are not simultaneous, so a moving shard may be in two of them.
  const stayed = new Set(placed.filter((p) => homes.get(p.key)?.node === p.node).map((p) => p.key));
  for (const { key, type, node } of placed.filter((p) => !stayed.has(p.key))) {
    const old = homes.get(key);
    homes.set(key, old ? { ...old, node, from: old.node, movedAt: Date.parse(overview.at) } : { node });
    if (old) recordMove(overview.at, type, old.node, node);
  }
}

/** @param {Overview} overview @param {Member} node @param {EntityType} type @param {number} fullest */
function shardGroup(overview, node, type, fullest) {
  const cells = type.shards.map(({ shardId, numEntities }, i) => {
    const key = keyOf(type.name, shardId);
    const home = homes.get(key);
    const moved = Date.parse(overview.at) - (home?.movedAt ?? 0) < highlightMillis;
    return button("", () => manageShard(overview, type.name, shardId, node.address), {
      class: `shard load${Math.ceil((3 * numEntities) / fullest)}${moved ? " moved" : ""}`,
      title: `Shard ${shardId}: ${plural(numEntities, "entity", "entities")}${moved ? `, moved from ${home?.from}` : ""}`,
      tabindex: i === 0 ? 0 : -1,
      "data-key": key,
    });
  });
  const entities = plural(sum(type.shards.map((s) => s.numEntities)), "entity", "entities");
  const layout = cells.length > manyShards ? "shards many" : "shards";
  return h("div", {}, h("small", {}, `${type.name} · ${plural(cells.length, "shard", "shards")} · ${entities}`),
    h("div", { class: layout, role: "toolbar", "aria-label": `Shards of ${type.name} on ${node.address}` }, ...cells));
}

/** @param {Overview} overview @param {Member} node @param {number} fullest */
function card(overview, node, fullest) {
  /** @param {string} text */
  const badge = (text, tone = "") => h("span", { class: `badge ${tone}` }, text);
  return h("article", { class: node.error && !node.types ? "node silent" : "node" },
    h("div", { class: "title" }, h("h3", {}, node.address),
      button("Manage", () => manageMember(overview.cluster, node.address), { "aria-label": `Manage ${node.address}` })),
    h("p", { class: "badges" }, badge(node.status, { Up: "good", Down: "bad" }[node.status] ?? "warn"),
      !node.reachable && badge("Unreachable", "bad"), node.drained && badge("Drained", "warn"), node.leader && badge("Leader"),
      badge(`Troupe ${node.release}`), h("small", {}, node.roles?.join(", "))),
    node.error && h("p", { class: "warn" }, `No report: ${node.error}`),
    ...(node.types ?? []).map((type) => shardGroup(overview, node, type, fullest)));
}

/** Slides shards from their previous positions. @param {number} now */
function animate(now) {
  let budget = matchMedia("(prefers-reduced-motion: reduce)").matches ? 0 : maxAnimations;
  const cells = [...map.querySelectorAll("button")].map((cell) => ({ cell, left: cell.offsetLeft, top: cell.offsetTop }));
  for (const { cell, left, top } of cells) {
    const home = homes.get(cell.dataset.key ?? "");
    if (!home) continue;
    if (home.movedAt === now && budget-- > 0) {
      cell.animate({ translate: [`${(home.left ?? left) - left}px ${(home.top ?? top) - top}px`, "0 0"] }, { duration: 700, easing: "ease-in-out" });
    }
    home.left = left;
    home.top = top;
  }
}

/** @param {Overview} overview */
export function renderShards(overview) {
  track(overview);
  const shards = overview.nodes.flatMap((n) => n.types ?? []).flatMap((t) => t.shards);
  const fullest = shards.reduce((most, s) => Math.max(most, s.numEntities), 1);
  map.classList.toggle("dense", shards.length > 300 || overview.nodes.length > 9);
  render("nodes", ...overview.nodes.map((node) => card(overview, node, fullest)));
  animate(Date.parse(overview.at));
}

map.onkeydown = (event) => {
  const cell = event.target;
  if (!(cell instanceof HTMLElement) || !cell.dataset.key) return;
  const next = {
    ArrowLeft: cell.previousSibling, ArrowRight: cell.nextSibling, Home: cell.parentNode?.firstChild, End: cell.parentNode?.lastChild,
  }[event.key];
  if (!(next instanceof HTMLElement)) return;
  event.preventDefault();
  next.focus();
};
