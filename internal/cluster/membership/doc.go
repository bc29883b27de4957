// Package membership is the whole membership of one node as one pure core: the gossip machine, the
// split brain resolver that watches what the machine sees, and, with [downing.LeaseMajority], the verdict
// log. With the log, the resolver, fast failover and a successor's join only propose a removal.
//
// A node's shell and the simulator drive the same [Core] in the same way: step
// it with what happens, do what the output says, and step a gossip.Tick when
// its Wake has come. A Core belongs to one goroutine, blocks nowhere, and gives
// the same outputs for the same inputs.
//
// # The verdict log and evictions
//
//   - Welcome carries the admitter's position, its last entries, the named members that are still
//     in its view, and the removed members on which it has read no verdict yet. A joiner reads on
//     from there.
//   - A member writes a slot only after it has read it as free, and after a delay of up to 175 ms
//     that depends on its UID. That keeps the writes few when many members fail at once. A verdict
//     of more than 32 KiB takes several slots.
//   - A reader downs a named member 1.5 s later than the resolver would. The writer normally
//     gossips it first, and many concurrent versions converge slowly.
//   - A slot that has expired unread stops the reader, since it may have named it.
//   - The majority that ends a pause must also be a majority of the members that have been Up,
//     because nodes that join meanwhile count on one side only. For the same reason, joining
//     members do not count towards the size that sets StableAfter.
//   - A leaver that is not the leader counts the members that have seen any version in which it is
//     Leaving. If it waited for convergence, each exit would make the other leavers wait again.
//   - A member that is Exiting is never proposed for its silence. If it has not confirmed its exit,
//     the leader removes it once it is unreachable, and it is named and fenced afterwards.
package membership
