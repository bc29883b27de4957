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
// The packages cql, coordination and hint in the folder internal are the lowest. The name of each other
// file begins with its layer, and a file uses only its own layer and those above it in this list.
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
package cassandra
