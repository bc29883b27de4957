// Package troupe runs one node of a cluster of stateful entities.
//
// Applications need [Config], [Start], [Node.Leave] and [UntilSignal]. They add entities with
// package entity or shard, and an HTTP API with package manage. [Node.View], [Node.Events] and
// [Node.Why] show the cluster's state.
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
