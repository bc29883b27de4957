package troupe

import (
	"context"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
)

// These interfaces hide the parts of a Node that have many generic fields, which every package that
// names a Node would otherwise compile.

// remoteService is a *remote.Service.
type remoteService interface {
	Blocked() []Wait
	SetView(v *View)
	Ended(peer ID)
	Removed(peer ID)
	Flush(ctx context.Context)
	RejectAll()
	RejectAt(lost, failed func(ID) bool)
}

// discoverer is a *bootstrap.Discovery.
type discoverer interface {
	Misaddressed(Address) bool
	Replaceable() bool
	Refusal() <-chan string
	Waits() []Wait
	Close(ctx context.Context, crash bool)
}

// admissionGate is an *admission.Gate.
type admissionGate interface {
	Filter(in gossip.Received)
	Waits() []Wait
	Close()
}

// failoverMonitor is an *evict.Monitor.
type failoverMonitor interface {
	Follow(v *View, named member.Set)
	Close()
}

// listenerWatch is a *probe.Listener.
type listenerWatch interface {
	Waits() []Wait
	Close()
}
