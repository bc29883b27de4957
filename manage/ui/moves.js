// Follows the shards from one overview to the next.
/** @import {Entry, Overview} from "./types.js" */
import { plural } from "./format.js";

const groupMillis = 30_000;
const maxMoves = 100;

/** @type {Map<string, {node: string, from?: string, movedAt?: number}>} */
export const homes = new Map();

/** @param {string} type @param {string} shard */
export const keyOf = (type, shard) => JSON.stringify([type, shard]);

/** @type {{at: string, latest: string, from: Set<string>, to: Set<string>, shards: number}[]} */
let moves = [];

/** Folds successive moves into one line, so that they do not bury their cause. @param {string} at @param {string} from @param {string} to */
function recordMove(at, from, to) {
  let group = moves.at(-1);
  if (!group || Date.parse(at) - Date.parse(group.latest) >= groupMillis) {
    group = { at, latest: at, from: new Set(), to: new Set(), shards: 0 };
    moves = [...moves, group].slice(-maxMoves);
  }
  group.from.add(from);
  group.to.add(to);
  [group.latest, group.shards] = [at, group.shards + 1];
}

/** @param {Set<string>} nodes */
const named = (nodes) => (nodes.size > 2 ? `${nodes.size} nodes` : [...nodes].join(" and "));

/** @returns {Entry[]} */
export const recentMoves = () =>
  moves.map(({ at, from, to, shards }) => ({ at, warning: false, text: `${plural(shards, "shard", "shards")} moved from ${named(from)} to ${named(to)}` }));

/** Records where each shard is. @param {Overview} overview */
export function trackShards(overview) {
  const placed = overview.nodes.flatMap((n) => (n.types ?? []).flatMap((t) =>
    t.shards.map((s) => ({ key: keyOf(t.name, s.shardId), node: n.address }))));
  // Reports are not simultaneous, so a moving shard may be in two of them.
  const stayed = new Set(placed.filter((p) => homes.get(p.key)?.node === p.node).map((p) => p.key));
  for (const { key, node } of placed.filter((p) => !stayed.has(p.key))) {
    const old = homes.get(key);
    homes.set(key, old ? { ...old, node, from: old.node, movedAt: Date.parse(overview.at) } : { node });
    if (old) recordMove(overview.at, old.node, node);
  }
}
