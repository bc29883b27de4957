package entity

import (
	"context"
	"strings"
	"sync/atomic"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// This file holds back a type whose declaration has changed while the program's start function runs. See builds.Gate.

// joinGate hides a *builds.Gate from the compiler of an application's packages.
type joinGate interface{ Await(context.Context) error }

// A callerGate is a gate as a client sees it. Once it has opened, a call only loads its flag.
type callerGate struct {
	isClosed *atomic.Bool
	open     func()
}

// gateOf returns the gate at which a type's entities must wait, or nil.
func gateOf(n *troupe.Node, typ string) joinGate {
	if gate := builds.Of(n).GateOf(typ); gate != nil {
		return gate
	}
	return nil
}

// closedGate returns the gate that the callers of a type must open, or nil. Among Troupe's own types, a start function
// can wait only for workflows.
func closedGate(n *troupe.Node, typ string) *callerGate {
	isCalled := !ownType.MatchString(typ) || strings.HasPrefix(typ, "workflow.")
	if gate := builds.Of(n).ClosedGate(); gate != nil && isCalled {
		return &callerGate{gate.IsClosed(), gate.Open}
	}
	return nil
}

// openGate precedes a call. If that may come from the start function, the held types must not wait for it any longer.
// The call may reach them through any other type. c may be nil.
func (c *client) openGate(ctx context.Context) {
	if c == nil || c.gate == nil || !c.gate.isClosed.Load() {
		return
	}
	if methodOf(ctx, c) == nil && !work.IsUnattended(ctx) {
		c.gate.open()
	}
}
