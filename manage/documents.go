package manage

import (
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/report"
	"github.com/troupe-go/troupe/manage/internal/workapi"
)

// Overview is the response to GET /cluster/overview: the whole cluster, as gathered by one node. It has
// a [NodeOverview] for each member in Nodes, and what needs attention in Problems. Nodes are named
// host:port, and empty lists are omitted.
type Overview = report.Overview

// NodeOverview describes one member in an [Overview]: its Address, Status and Roles, and a
// [TypeOverview] for each of its Types. If the member has not reported, Error says why.
type NodeOverview = report.NodeOverview

// TypeOverview describes one entity type on one node: its Shards, its Queued messages, its Failures,
// and its Hot and Slow entities. Handlers are measured for a minute after each request with
// ?measure=true, and always on a node with metrics or interceptors.
type TypeOverview = report.TypeOverview

// A Problem is an entry of /why, as an embedded [Wait], with the Nodes that report it.
type Problem = report.Problem

// A Wait is something that a node or an entity waits for. What is its kind, Why describes it, and Act
// tells an operator what to do, if anything. Since and Until are in RFC 3339, or empty if unknown.
type Wait = display.Wait

// A Blocker is a Node that a [Wait] depends on, with the reason in Why.
type Blocker = display.Blocker

// A Shard is one shard that a node hosts, with its ShardID and the number of its active entities, NumEntities.
type Shard = display.Shard

// Workflows is the response to GET /workflows. It lists each [Workflow] that the node has joined, and
// each that has unfinished runs although no member declares it.
type Workflows = workapi.Workflows

// A Workflow has the Name of a workflow, and counts its Runs in the whole cluster by status. A run with a
// step that is being retried counts as workflow.Failing, and not as running or waiting. Undeclared means
// that no member declares the workflow, so its unfinished runs cannot go on.
type Workflow = workapi.Workflow

// MaxRunCount is the highest count in a [Workflow].
const MaxRunCount = workapi.MaxRunCount
