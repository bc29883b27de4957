// Package observe holds a node's interceptors and measurements. Packages shard, persist and inbox
// feed it, and manage reads it.
//
// # Metadata of runs
//
// A run stores the interceptors' metadata with its start, and observe.SendAs sends the run's
// messages with the values that the interceptors restore from it. Copying the metadata instead
// would repeat a stale time stamp. Tracing the execution's own calls to the run's entity would
// carry it too, but would add three spans to each commit.
package observe
