// Package coordination is the part of the Cassandra store on which nodes agree who does what: named
// leases, the registry of runners, the leases and locks of rings, and the fenced state of shards.
//
// Each of those is the header of one partition, so one transaction decides each question:
//
//	kind      one for each  holds
//	lease     name          the owner, the fencing token and the expiry
//	cluster   cluster       its ID, and each registered node, which is called a runner
//	ring      type          the term, each runner's ring lease, and each shard's lock
//	renewals  type          no header; rows that extend ring leases without a transaction
//	term      type          the highest term of any claim
//	shard     shard         the fence, which is the highest epoch that has claimed it; its entries are rows
//
// A ring places a type's shards by hashing, among the nodes that hold its lease. A type's authority decides
// where its shards live, and is either a coordinator or such a ring. An epoch orders the owners of a shard,
// and begins with the term of the authority that has chosen them.
//
// Invariants:
//   - Only the server's clock decides that a lease or a registration has expired.
//   - Tokens, generations, terms and epochs never decrease.
//   - A type's term is raised before a shard records a claim with that term.
//
// The package has no mutex. The writers of one shard in a process take turns, which only saves conflicts.
package coordination
