// Package cassandra is a store on Apache Cassandra. Call [Open], or import the package so that package app
// accepts cassandra:// URLs.
//
// Every change is a lightweight transaction on one partition, so the journal is fenced per entity. An
// entity's partition also holds its messages and its outbox, which any node can relay after a crash.
// The rest of this comment is for contributors.
//
// # An entity's partition
//
//	troupe_records, kind "entity"
//	├─ the owner's columns, which change on the condition of version
//	│  ├─ version
//	│  ├─ header      the epoch, the sequence numbers, the last writer, and any prepared transaction
//	│  └─ mail        where each queue starts, the outbox, and how far the events are published
//	├─ the senders' columns, which change on the condition of tail
//	│  ├─ tail        at least the ID of the last immediate message
//	│  └─ inbox       the backlog, and the tokens of the last append
//	└─ rows, by part
//	   ├─ anchor      one empty row, so that a read of the columns passes no tombstone
//	   ├─ event       the latest events                ┐
//	   ├─ result      the results of idempotency keys  ├ moved to the archive when they are many
//	   ├─ trace       what remains of a key after that ┘
//	   ├─ snapshot    the state
//	   ├─ receipt     the last write of each earlier writer
//	   ├─ message     immediate messages
//	   ├─ timer       delayed messages and reminders
//	   ├─ dead        dead letters
//	   └─ outbox      what is still to be relayed, the entries of indexes, reminders by name, a prepared write
//
// The two conditions keep a send from refusing a commit. A mutation is one attempt at a transaction on this
// partition. A feed is a copy of the events of many entities in one order, which projections read.
//
// # Finding things across entities
//
//	hint        an index entry that points into an entity's partition; it may be false, but is never missing
//	class       one sorted index of hints, such as that of the ready messages
//	lane        one partition of a class
//	generation  a set of lanes that open and close together, so that their tombstones can be left behind
//	floor       the due time in the timed class below which no hint is needed, and at which scans begin
//	barrier     the due time below which no new hint may enter that class; the floor follows it
//
// To settle a hint is to check it against its entity, finish any work that a crash has left, and delete
// the hint if it is false.
//
// # Layers
//
// The packages cql, coordination and hint in the folder internal come first. The name of each other file
// begins with its layer. A file uses only its own layer, the layers listed before it, and those packages.
//
//	entity  an entity's partition, and the mutations of it
//	feed    feeds, projections, and the relay of outboxes
//	settle  settles hints
//	commit  the journal, and transactions across entities
//	upkeep  scans for due messages, the collector of worn lanes, retention, and the pass over all entities
//	query   inboxes, reminders, dead letters, listings and indexes
//	open    the settings, the schema, and the checks of a keyspace
//	copy    the copy from a SQL store
//	store   the Store, which connects them all
//
// # Partitions
//
//   - Activation under a new epoch takes a transaction, even for an entity that never writes. The
//     header that it leaves expires after a day, when no request of an earlier owner is left to
//     refuse.
//   - After a new entity, the next load of the type tries the claim first, on the condition that
//     there is no header. If that applies, there is nothing to read. The claim cannot wait for the
//     first write, because a view would then not fence the previous owner.
//   - Before a reader deletes a false hint whose condition still holds, it changes the value in
//     that condition, so that a paused writer fails. A hint that returns is harmless, so the tables
//     of hints keep no tombstones.
//   - A reminder has a second row, by name, which is only read by its key. Without it, replacing a
//     reminder would read all of the entity's timers after each delayed message.
//   - Independent entities do not wait for each other's batches. A batch saves no transaction on an
//     entity, and a commit takes up to eight round trips. A node therefore sends up to 128 writes
//     of a type on their own, and starts the next batch of reads, sends or hints once the last has
//     taken 20 ms. Beyond 128 requests they queue, which bounds the load. Commits that append to
//     the same feed or inbox would conflict, so those that wait there share the next transaction.
//   - The fields for messages and feeds have columns of their own, which a keyspace from a release
//     without those features lacks until it is converted.
//   - Resharding need not divide a type's feeds into a part before and a part after it. An entity
//     keeps its first feed, and a commit wakes that feed's worker (driver.FeedLocator).
//
// # Lanes
//
//   - A class's directory, one header in troupe_records, lists its lanes. Their numbers are also in
//     troupe_lanes, from 2^20 on.
//   - A writer has a lease of 2 s on the open lanes, from its read of the directory. If its hint
//     was acknowledged later, it reads the directory again, and starts over if the lane has closed.
//     The collector waits longer than the lease. Each side measures on its own clock.
//   - The timed class also has a floor, because later timers keep its lanes from wearing out. The
//     collector raises a barrier under the same lease, moves overdue hints to the ready class, and
//     then raises the floor. Writers put a hint that is due before the barrier there too.
//   - Hints have timestamp 1, so every deletion wins. A deletion that is lost is made up for by
//     scans, which settle all hints of an entity together and compare large backlogs with the
//     entity's own count.
//
// # Unique keys
//
//   - A single commit claims in key order, so no two wait in a cycle. A transaction that meets the
//     claim of one with a lower ID aborts, and starts again after it.
//   - A reader follows the claim of a unique key whose hints are all false, or whose lookup finds
//     nothing, because the key may have passed on meanwhile.
//   - A claim is written after its hint and deleted before it. A node that settles a false hint
//     therefore finds its claim. The collector confirms all hints once a day, because a crash can
//     leave a deleted entity's key where no reader passes.
//
// # Transactions
//
//   - A request that recovers a prepared entity relays nothing and waits for no further transaction
//     meanwhile, so recovery cannot deadlock.
//   - Each prepared write has temporary hints: one like that of an outbox, and one for each new
//     entry in a listing or an index. Scans therefore recover without traffic, and an index read
//     finds entries that are committed but not yet applied.
//   - A prepared header is a JSON array, so that a release without transactions neither reads nor
//     writes the entity.
package cassandra
