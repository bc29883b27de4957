package clusterapi

import (
	"context"
	"log/slog"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/report"
	"github.com/troupe-go/troupe/shard"
)

// Node is what the handlers use of a *troupe.Node's membership.
type Node interface {
	display.Namer
	View() *troupe.View
	Done() <-chan struct{}
	Paused() bool
	Why() troupe.Why
	Follow(f func(troupe.Event)) (past []troupe.Event, unsubscribe func())
	Log() *slog.Logger

	JoinThrough(ctx context.Context, a troupe.Address) error
	LeaveMember(ctx context.Context, a troupe.Address) error
	Down(ctx context.Context, a troupe.Address) error
	ForceDown(ctx context.Context, a troupe.Address) error
	PrepareClusterShutdown(ctx context.Context) error
}

// Types are the entity types of a node, and the operations that concern all of them.
type Types struct {
	Regions func() []shard.Region
	Drain   func(ctx context.Context, at troupe.ID, on bool) error // drains a member, or resumes it
	Drained func() bool                                            // reports whether this node is drained
}

// TypesOf returns the types of a node, including those that it joins later.
func TypesOf(n *troupe.Node) Types {
	return Types{
		Regions: func() []shard.Region { return shard.Regions(n) },
		Drained: func() bool { return shardhook.Drained(n) },
		Drain: func(ctx context.Context, at troupe.ID, on bool) error {
			if on {
				return shard.Drain(ctx, n, at)
			}
			return shard.Resume(ctx, n, at)
		},
	}
}

// API has the handlers. Its fields must not change once it serves.
type API struct {
	Node  Node
	Types Types

	// Full is the same node as Node, and Reports is its service. Both are nil in tests that replace the
	// membership. The handlers then leave out what the node's other components would add.
	Full    *troupe.Node
	Reports *report.Service

	Level   *slog.LevelVar // of the node's log; nil if it is not managed
	Streams chan struct{}  // holds a token for each open stream, so its capacity bounds them
}
