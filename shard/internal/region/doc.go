// Package region is one node's part in an entity type, as a pure state machine. It decides where the
// node's messages go, which shards the node hosts, and how it takes part in handoffs.
//
// A region obeys one authority, which is the type's coordinator or the node's own member of a ring.
// Package protocol describes their messages. The [Core] holds no messages of users. The shell, which
// is the code that runs it, buffers and delivers them as each [Action] says.
//
// Two kinds of marker travel in a shard's lane, which is the ordered channel of its messages between
// two nodes. A sender's marker follows its last message to the old host. The old host's marker follows
// the backlog, which is the messages that its entities have left unhandled, to the new host.
//
// # Where to read
//
// Start at [Core.Step]. The core dispatches each input to the part that it concerns. A part owns its
// fields and timers, and never calls the core. These parts exist once:
//
//	registration.go  which authority the region obeys, and in which term
//	departure.go     whether the node is serving, drained, resuming or leaving
//
// Each shard has its own state machine in shard.go, which combines two parts:
//
//	route.go         where the shard's messages go, and whether a backlog must follow them
//	hosting.go       the shard's entities on this node, from their start to their end
//
// io.go has the inputs and outputs, and queries.go explains what each shard waits for.
//
// Pekko's messages are handled in these places:
//
//	GetShardHome   GetShardHomes   sent by route.askForHome
//	ShardHome      ShardHomes      shard.learnHome
//	HostShard      HostShards      shard.start
//	BeginHandOff   BeginHandOff    shard.beginHandOff
//	HandOff        HandOff         shard.handOff, then shard.drainIfReady
//	ShardStopped   ShardsStopped   sent after shard.entitiesEnded
//
// The waits for both kinds of marker time out in hosting.expire. The shell cancels the entities that
// have not stopped by the deadline of a [Drain].
//
// # Guarantees
//
// A shard is hosted here only from a [Host] action until the [EntitiesEnded] that answers a [Drain] or
// a [Kill], and only after the node has been Up in its own view. The region obeys only the authority of
// the highest term. Every wait has a time at which it is retried or given up.
//
// # Order and concurrency
//
// The core is deterministic: time is an argument, and no output depends on map order. It belongs to
// one goroutine and never blocks.
package region
