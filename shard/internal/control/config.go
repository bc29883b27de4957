package control

import (
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/shard/internal/authority"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
)

// An Executor applies the cores' actions and does timed work. Only the loop calls it.
type Executor interface {
	// Do applies one action.
	Do(now time.Time, a region.Action)
	// Retry goes on with what a full lane or mailbox had stopped.
	Retry(now time.Time)
	// DropBuffered drops the messages that wait for a home.
	DropBuffered()
	// Housekeep does the work that is due, and Due returns when there is more.
	Housekeep(now time.Time)
	Due() time.Time
	// Waits returns the executor's own waits.
	Waits() []protocol.Waiting
}

// A Port sends frames to the same type on other nodes.
type Port interface {
	Send(to troupe.ID, lane peerlink.Lane, frame []byte) error
}

// Config configures a Loop.
type Config struct {
	Self      troupe.ID
	Type      string
	Region    region.Settings
	Overdue   time.Duration
	Authority authority.Authority
	Warnings  *drops.Log
	Drop      func(reason string)
	Observe   func(OverdueWait)
}
