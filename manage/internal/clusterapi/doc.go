// Package clusterapi has the management API's handlers for the node and its cluster: members, shards,
// events, the overview, what the node waits for, and the probes.
//
// A probe is one of /ready, /alive and /startup. A [Check] is a test that the application adds to one.
// The documents about members and shards have the names and texts that the tools of other cluster
// libraries expect, so those must not change.
//
// The handlers read snapshots of the node, and a change returns once the node has taken it, without
// waiting for gossip. The router has checked each request's access before a handler runs.
//
// The only state is that of the probes. readiness has one mutex, under which it calls nothing that
// waits. Its facts only ever move one way:
//
//	a type    unseen -> waiting -> degraded, and from any of those -> registered
//	the node  starting -> has been ready
package clusterapi
