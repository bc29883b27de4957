// Package troupe runs one node of a cluster of stateful entities.
//
// Most applications start in other packages:
//
//   - [github.com/troupe-go/troupe/entity] turns a struct with methods into a durable entity.
//   - [github.com/troupe-go/troupe/workflow] runs a process of several steps across crashes.
//   - [github.com/troupe-go/troupe/gateway] serves both over HTTP.
//   - [github.com/troupe-go/troupe/app] runs a node as a service, with settings, a store and a dashboard.
//
// The README has a complete service. Most applications can skip the packages whose summary says "low-level", such as
// actor, shard and persist, on which entity is built, and those "for authors of" stores and other extensions.
//
// # Running a node
//
// Use this package to configure a node in Go instead of through the flags of package app. Open a store, [Start]
// the node, join your types to it, and call [Node.Leave] at the end, which hands its entities to the other nodes:
//
//	node, err := troupe.Start(ctx, troupe.Config{Name: "shop", Store: db})
//	wallets, err := Wallets.Join(node)
//	err = node.WhenUp(ctx)
//	...
//	err = node.Leave(context.Background())
//
// Nodes with the same Name and database find each other and form a cluster. The cluster may remove a node that it
// cannot reach. [Node.Done] is then closed, and the process should exit and be started again. [UntilSignal] turns SIGTERM
// into a context. [Node.View] and [Node.Events] show the members, and [Node.Why] says what the node waits for.
//
// # Which setting applies where
//
// [Config] has the settings of a node. Those of one entity type are its options and its entity.Sharding.
//
//   - On several machines, set Listen, perhaps Advertise, and one of Secret, SecretFile and TLS. If the machines cannot
//     connect to each other, set Transport to [transport.Relay] instead.
//   - Without a Store, set Seeds or Contacts so that the nodes find each other.
//   - All nodes must agree on Name, the database, the kind of Transport, MaxFrame, Downing, NoCrashDetection, and the
//     Heartbeat, AcceptablePause and Isolation of [Times].
//   - Each node has its own Roles, AppVersion, LeaveWithin, Log and Interceptors. With CallOnly, it hosts nothing.
//
// # Concurrency
//
// Callbacks of [Node.Subscribe] and [Node.Events] run in order on the membership goroutine and must
// not block. Frames keep their order within a lane. Sending to a full queue returns an error; only
// TellWait blocks.
//
// # Shutdown
//
// A node stops when it leaves, is downed or is killed. Components stop first, then actors, then
// links, and [Node.Done] is closed. Each phase has a timeout; [Node.Err] names what exceeded it.
//
// # Extension API
//
// [Port], [Node.Open], [Node.Component], [Node.Expect], [Node.Awaits], [Node.Redirect] and
// [Node.Replier] are for packages such as shard. Applications do not need them.
package troupe
