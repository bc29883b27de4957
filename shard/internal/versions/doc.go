// Package versions has the rule that keeps shards away from older code, which would erase fields that
// it does not know and hold up the runs of newer workflows. The coordinator and the ring share it.
//
// # Mixed versions
//
// Rebalancing is suspended while versions differ, while a node leaves or drains, and for
// RebalanceEvery after a host joins or leaves, for at most RollOut (15 min). Replacing three hosts
// in turn then moves each shard 1.67 times on average, the minimum without a fourth node.
// Rebalancing after each would make that 2.
//
//   - The preference for the newest version ends at one and a half shares plus two shards.
//     Otherwise a canary would inherit all shards of a lost zone, and the last newer node of a
//     rollback would hold every shard.
//   - Older code holds the runs of a newer workflow version, and erases fields that it does not
//     know. The coordinator and the ring therefore remember each shard's last host, and ask
//     versions.Lowest for the lowest version that may follow it. The rule only sets a lower bound.
//     Sending all shards of a leaving node to the youngest member's version would save moves in a
//     rollback, but would give them to an old node that has merely restarted, even while newer
//     nodes have room.
//   - Ages can only suggest a rollback, so the rule asks for two younger nodes of the lower
//     version. With one, an autoscaler's pod would get new data. Without the exception, crashes
//     during a rollback would leave all shards to the last newer node.
//   - A new coordinator does not know the shards of a host that has crashed together with its
//     predecessor. It treats every shard without a known host as one of the crashed member with the
//     highest version. A ring gives such shards to the newest version.
//   - LeastMovement cannot have the bound, because all nodes must compute the same assignment. If
//     it would crowd a runner, the ring places free shards as if versions were equal, as far as the
//     rule allows. Nodes can disagree on that, because a new one does not know the last hosts. A
//     shard that is needed and stays free for one Lease therefore goes where LeastMovement says.
//   - A flag in a ring lease says that RollOut is over, and makes all nodes ignore versions.
//   - An outage of the store frees all shards of a ring. While versions differ, a node that regains
//     its lease assigns each shard to its last host for one Lease, and for at least 5 s. If all
//     newer nodes return later than that, their shards can go to older code.
package versions
