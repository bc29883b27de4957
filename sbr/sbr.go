// Package sbr configures the split brain resolver, which decides which members survive a partition.
//
// Applications choose a [Strategy] in [Settings], and can preview it with troupe.Node.WhatIf or a dry run.
//
// # Guarantees
//
// If broken links are noticed at both ends and gossip has spread within each side, at most one side
// survives. Indirectly connected members are downed, so all survivors reach each other. After a
// clean split in two, keep-majority, keep-oldest and lease-majority keep one side, static-quorum
// keeps a side with a quorum, and down-all keeps none. A side downs itself if joining or leaving
// members could change the other side's count.
//
// Sides with otherwise different memberships may disagree. The stability period makes that
// unlikely, and a lease prevents it.
package sbr

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/cluster/downing"
)

// Settings configures the resolver. All fields except DryRun must be equal on all nodes.
type Settings struct {
	bridge //lint:ignore U1000 extension.Open uses it

	// Strategy decides. Default KeepMajority{}.
	Strategy Strategy
	// StableAfter is how long nothing may have changed before a decision: long
	// enough for an observation to reach everybody on a side, short enough for
	// the other side to have stopped before its work is done again here. Zero
	// follows the size of the cluster, see [StableAfter]; negative decides at
	// once.
	StableAfter time.Duration
	// DownAllWhenUnstable is how much longer than StableAfter reachability may
	// keep changing before everybody is downed: the sides of a network that
	// flaps never agree. Zero is 3/4 of StableAfter, at least 4 s; negative
	// never does it. The survivors wait this much longer before they take over
	// the work of a removed member, because that member may still be deciding.
	DownAllWhenUnstable time.Duration
	// DryRun reports decisions without applying them, so failed members must be downed manually.
	// Nodes may differ; the deciding node's setting applies.
	DryRun bool
}

// StableAfter returns the time that suits a cluster of so many members: 7 s up to 5, 10 s up to 10,
// 13 s up to 20, 17 s up to 50, 20 s up to 100, and 30 s beyond.
func StableAfter(members int) time.Duration { return downing.StableAfter(members) }

// internals has the operations for Troupe's other packages, which reach it through the bridge in [Settings].
type internals struct{}

type bridge = extension.Bridge[internals]

// ForResolver converts settings to the form that the resolver takes.
func (internals) ForResolver(s Settings) downing.Settings {
	converted := downing.Settings{StableAfter: s.StableAfter, DownAllWhenUnstable: s.DownAllWhenUnstable, DryRun: s.DryRun}
	if s.Strategy != nil {
		converted.Strategy = s.Strategy.rule()
	}
	return converted
}
