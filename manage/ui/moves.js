// Follows the shards from one overview to the next.
/** @import {Entry, Overview} from "./types.js" */
import { plural } from "./format.js";

const groupMillis = 30_000;
const maxMoves = 100;

/** @type {Map<string, {node: string, from?: string, movedAt?: number}>} */
export const homes = new Map();

/** @param {string} type @param {string} shard */
export const keyOf = (type, shard) => JSON.stringify([type, shard]);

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
export function trackShards(overview) {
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
