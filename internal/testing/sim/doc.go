// Package sim runs whole clusters of membership cores in virtual time, from a
// seed: hours in seconds, a hundred nodes on one goroutine, with a network and
// machines that fail in every way that real ones do.
//
// A script first lets anything fail while safety is checked after each step,
// then heals the world and waits for progress:
//
//	sim.Run(t, sim.Seeds(200), func(w *sim.World) {
//		w.Start(5)
//		w.Storm(time.Minute)
//		w.Heal()
//		w.Eventually(time.Minute, sim.Converged)
//	})
//
// Everything in a world is drawn from its seed, and nothing depends on the
// machine, on maps or on scheduling: a seed that fails fails again, step by
// step. Messages travel encoded, as on the wire; in large worlds, each
// tenth does.
//
// Checked after each step, on the node that made it:
//   - a member that a node has seen removed never comes back there, and no
//     status and no up-number goes back;
//   - never two members at one address, and never does an incarnation give way
//     to one that was started before it, unless machines set their clocks back;
//   - the leader is a reachable member that is not Down, and not Exiting while
//     anybody else can lead;
//   - who lets members come up does so when all who are Up and reachable have seen
//     the version before;
//   - the same vector clock stands for the same members on all nodes, but for
//     those that are on their way out;
//   - of two running members never both have given the other up (downed or
//     removed it) for longer than 20 s: there are never two clusters that each
//     think they survived. (For a moment there may seem to be, when decisions
//     cross and the news of being down is still on its way.);
//   - no node serves after its fence, or beside a node that has taken over from it;
//   - no node is fenced without a verdict, and no verdict lands after it was withdrawn;
//   - the core itself never panics, asks for nothing in the past without end,
//     and sends nothing that cannot travel.
//
// # What the storms check
//
//   - TestStormOfSplits combines the faults that are most likely to split a cluster with the
//     verdict log (splits.go). Some wait for a step of the protocol, such as a verdict or a
//     promotion, because faults at random times rarely meet such short windows.
//   - With up to 5 % message loss and no delays of seconds, any overlap of two owners fails the
//     test. On worse networks the sides notice changes late and differently, so a margin cannot
//     rule out an overlap. The simulation then limits it to 20 s, and relies on the store to refuse
//     stale writes. A node must never serve after its fence, on any network.
//   - Lost writes excuse an overlap in two cases. If the store loses a verdict or a fence that a
//     running member had not read, two sides may both win, and one must stop within one and a half
//     downing margins after both reach the store. If it loses a liveness lease, the holder may
//     serve until that would have expired.
//   - After the faults, the simulation plays the operator. It downs the members of a data center
//     that has none left, gives new seeds to a joiner whose seeds are all gone, and stops one of
//     two data centers that no longer know any running member of each other.
//   - The operator forces a down that a node refuses, unless a member that this node does not list
//     runs in that data center.
//   - In a tenth of the seeds, one node of the recovered cluster is then cut off for 7 s, and no
//     member may stop (recovery_test.go). In TestStorm this checks that the resolver waits for
//     StableAfter. In the storms of splits and promotions, the node loses the store too, and each
//     verdict takes 15 s to get there, so its writer must close the slot when the node is back.
//   - Each injected fault has its own random source, so one can be disabled without changing the
//     others. A failing seed is shrunk by disabling them one by one, and the report says how to
//     replay it.
//   - make mutants checks that the simulation finds bugs. It injects them into the cores one at a
//     time with go test -overlay, and requires each to be found within 2,000 seeds. Among them is
//     the removal of each safety rule of the log and the fence, except one: no storm needs a lost
//     slot to be closed, because members also read their last slots again.
//   - Only the simulation pauses a whole node. In test/stormtest all nodes share a process, so a
//     pause stops a node's loop and links while its actors keep running and must detect it.
package sim
