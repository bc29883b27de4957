package troupe

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
	"github.com/troupe-go/troupe/wire"
)

// These interfaces hide the parts of a Node that have many generic fields, which every package that
// names a Node would otherwise compile.

// remoteService is a *remote.Service.
type remoteService interface {
	Expect(to ID, pending wire.Pending) (correlation uint64)
	Awaits(correlation uint64) bool
	Redirect(correlation uint64, to ID)
	Replier(asker ID, correlation uint64) wire.Replier
	Reply(asker ID, correlation uint64, payload []byte) error
	FollowAsk(asker ID, correlation uint64, t askstate.Tracker)
	AskStage(host ID, recorded askstate.Stage) askstate.Stage
	ReportBusy(name string, since time.Time)
	Blocked() []Wait
	LinkChanged(peer ID)
	Ended(peer ID)
	Removed(peer ID)
	Flush(ctx context.Context)
	RejectAll()
	RejectAt(lost, failed func(ID) bool)
	Close()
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
