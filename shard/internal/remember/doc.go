// Package remember reads and writes the IDs of remembered entities in the background.
//
// # Cost
//
// A remembered entity's first message waits for one store write, or two round trips with the
// shard's claim. A cluster with 1,000 empty shards makes 2,000 small reads at startup. An ID that
// is found in the wrong shard is logged and not started.
package remember
