package remote

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/wire"
)

// Asks is the part of a [Service] for a component that sends its requests by itself. Service
// documents the methods.
type Asks interface {
	Expect(to member.ID, pending wire.Pending) (correlation uint64)
	Awaits(correlation uint64) bool
	Redirect(correlation uint64, to member.ID)
	AskStage(host member.ID, recorded askstate.Stage) askstate.Stage

	Replier(asker member.ID, correlation uint64) wire.Replier
	FollowAsk(reply wire.Replier, t askstate.Tracker)
	ReportBusy(name string, since time.Time)
}

// A Host is a node.
type Host interface {
	Component(key any, create func() any) any
}

type serviceKey struct{}

// Install makes s the service that [Of] finds, and returns it.
func Install(node Host, s *Service) *Service {
	return node.Component(serviceKey{}, func() any { return s }).(*Service)
}

// Of returns a node's service.
func Of(node Host) *Service { return Install(node, nil) }
