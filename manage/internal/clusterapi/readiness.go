package clusterapi

import (
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/shard"
)

// readiness decides when a member is ready for traffic.
//
// It must be Up or WeaklyUp at each probe. Its entity types count only at the start: each must have
// registered with a coordinator once. A later move of a coordinator would otherwise take all nodes
// out of the load balancer at once, although regions buffer meanwhile. A type that finds no
// coordinator, for example because no host has joined it, delays the node for at most limit, and is
// then reported as degraded.
type readiness struct {
	limit time.Duration
	now   func() time.Time

	mu    sync.Mutex
	types map[string]*typeState
	once  bool // has been ready
}

type typeState struct {
	since      time.Time // first asked for while the node was a ready member
	registered bool
}

// check decides whether the node is ready now, and records the types that have registered.
func (r *readiness) check(v *member.View, regions []shard.Region) health {
	self, ok := v.SelfMember()
	if !ok || self.Status != member.Up && self.Status != member.WeaklyUp {
		return notOK(CheckMembership)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	var h health
	for _, region := range regions {
		name := region.TypeName()
		s := r.types[name]
		if s == nil {
			s = &typeState{since: now}
			r.types[name] = s
		}
		s.registered = s.registered || region.Registered()
		switch {
		case s.registered:
		case now.Sub(s.since) < r.limit:
			h.failed = notOK(CheckSharding).failed
		default:
			h.degraded = append(h.degraded, "degraded: entity type "+name+" has found no coordinator yet")
		}
	}
	sorting.Ascending(h.degraded)
	r.once = r.once || len(h.failed) == 0
	return h
}

// started decides whether the start is over, which it is once the node has been ready or has begun
// to leave. That is never taken back, so that a startup probe does not restart a node that leaves.
func (r *readiness) started(v *member.View, regions []shard.Region) health {
	self, in := v.SelfMember()
	r.mu.Lock()
	over := r.once
	r.mu.Unlock()
	if over {
		return health{}
	}
	switch {
	case !in, self.Status == member.Joining:
		return notOK(CheckMembership)
	case self.Status == member.Up, self.Status == member.WeaklyUp:
		return r.check(v, regions)
	default:
		return health{}
	}
}
