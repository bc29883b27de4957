// Package troupe runs one node of a cluster of stateful entities.
//
// # Packages for applications
//
// Most applications need only these packages. The README has a complete service.
//
//   - [github.com/troupe-go/troupe/entity] turns a struct with methods into a durable entity.
//   - [github.com/troupe-go/troupe/workflow] runs a process of several steps across crashes.
//   - [github.com/troupe-go/troupe/gateway] serves both over HTTP.
//   - [github.com/troupe-go/troupe/app] runs a node as a service, with settings, a store and a dashboard.
//   - One of store/sqlite, store/postgres and store/cassandra keeps the data.
//
// Add sqlstep, outbox or projection to work with your own tables, deliver and deliver/cron for schedules, and client
// to call a gateway from Go.
//
// # Packages for operations and tests
//
//   - [github.com/troupe-go/troupe/manage] serves the dashboard and the API of the command troupe.
//   - Packages manage/prometheus, manage/otel, app/otlp and intercept provide metrics and traces.
//   - Packages k8s and discover find the other nodes.
//   - [github.com/troupe-go/troupe/troupetest] runs a cluster inside a test, and injects faults.
//   - Package entity/entitytest checks stored types, and the command troupevet checks source code.
//
// # Lower-level packages
//
// Most applications can skip the rest. Entities are built on actor, shard and persist. Packages singleton, topic,
// replica, crdt and deliver/flow offer other kinds of distributed state and messaging. Packages store, transport,
// wire, placement and sbr define the parts of a node that you can configure or replace.
//
// # Running a node
//
// Use this package to configure a node in Go instead of through the flags of package app. Open a store, [Start]
// the node, join your types to it, and call [Node.Leave] at the end, which hands its entities to the other nodes:
//
//	node, err := troupe.Start(ctx, troupe.Config{Name: "shop", Store: db})
//	ctx, err = entity.Join(ctx, node, entity.Sharding{}, Wallets)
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
//     Heartbeat, AcceptablePause, MinStdDeviation, Reaper and Isolation of [Times].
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
// [Node.Component] is for packages that extend a node, such as shard. Applications do not need it.
package troupe
