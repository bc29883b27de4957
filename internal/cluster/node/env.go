// Package node holds what the parts of a node share. Each subpackage is one part.
package node

import (
	"context"
	"log/slog"

	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
	"github.com/troupe-go/troupe/transport"
)

// Env is a part's view of its node. It is complete before any part starts.
type Env struct {
	Self     member.ID
	CallOnly bool
	Log      *slog.Logger
	Endpoint transport.Endpoint
	View     func() *member.View
	Joined   func() bool                               // false before the join, and while a joining member starts over
	Submit   func(context.Context, gossip.Input) error // feeds the membership loop
	Ending   <-chan struct{}                           // closed when that loop has ended
	Drops    drops.Counter[string]
}

// IsEnding reports whether the membership loop has ended.
func (e *Env) IsEnding() bool {
	return wake.IsClosed(e.Ending)
}

// The reasons in Drops.
const (
	DropShortFrame     = "frame too short"
	DropNoPort         = "port not open"
	DropLateReply      = "late reply"
	DropReply          = "reply not sent"
	DropBadMembership  = "membership message not understood"
	DropMembershipBusy = "membership inbox full"
	DropBadEnvelope    = "envelope not understood"
	DropPaused         = "control message while paused"
	DropNoActor        = "no such actor"
	DropRefused        = "refused by the actor"
)
