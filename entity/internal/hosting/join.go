package hosting

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/entity/internal/watch"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/shard"
)

// Sharding is entity.Sharding.
type Sharding = shard.Type[message.Message]

// Join registers a type on a node, and returns its client. At most one Sharding may be given.
func Join(t *spec.Type, n *troupe.Node, sharding ...Sharding) (*send.Client, error) {
	var s Sharding
	if len(sharding) > 1 {
		return nil, fmt.Errorf("join %q: more than one Sharding", t.Name)
	} else if len(sharding) == 1 {
		s = sharding[0]
	}
	joined, err := admitType(t, n, s.Role)
	if err != nil {
		return nil, fmt.Errorf("join %q: %w", t.Name, err)
	}
	h, err := Open(t, n, Options{
		ID: n.ID(), Idle: s.Idle, PassivateAfter: IdleOf(s), Remember: s.Remember, Gate: builds.Of(n).GateOf(t.Name),
		WatchWait: watch.Renewal(s.Idle, t.Durable && !t.IsLive()), OwnerOf: shardhook.OwnerOf[message.Message],
	})
	if err != nil {
		return nil, err
	}
	defer h.Release()
	if err := h.complete(&s); err != nil {
		return nil, err
	}
	if t.Durable {
		extension.DeclareKeyedTells(n, t.Name)
	}
	entities, err := shard.Join(n, s)
	if err != nil {
		return nil, err
	}
	shardhook.DecodePlainWith(entities, message.PlainCalls)
	if isRecorded(t, n) {
		builds.Of(n).AddType(joined)
	}
	r := &send.Route{Type: t, Ref: entities.Ref, Region: entities.Region(), CheckSize: n.CheckSize, Gate: closedGate(t, n)}
	r.Drafts, r.System = shardhook.DraftsOf(entities), n.System()
	return h.Publish(r, shardhook.LocalOf(entities), s.RollOut)
}

// complete sets the fields of an application's sharding that belong to Troupe.
func (h *Host) complete(s *Sharding) error {
	s.Name, s.Protocol = h.Name, message.LinkProtocol
	switch needsSizes := s.LimitBytes > 0 || s.Pool != nil && s.Pool.LimitBytes > 0; {
	case !needsSizes:
		s.Start = h.Start
	case h.durable == nil:
		return fmt.Errorf("join %q: LimitBytes needs the size of a stored state; use Limit instead: %w", h.Name, callerr.ErrNotDurable)
	default:
		s.Start, s.StartSized = nil, h.durable.StartSized
	}
	s.Backoff = cmp.Or(s.Backoff, shard.Backoff{Max: 5 * time.Second, Wakes: true})
	if h.Type.HasMarkers() {
		s.Observe = work.OnHome(h.connections.LearnHome, s.Observe)
	}
	return nil
}

// closedGate returns the gate that the callers of a type must open, or nil; see
// send.Client.OpenGate. Among the built-in types, a start function can wait only for workflows.
func closedGate(t *spec.Type, n *troupe.Node) *builds.Gate {
	if t.BuiltIn && !strings.HasPrefix(t.Name, "workflow.") {
		return nil
	}
	return builds.Of(n).ClosedGate()
}

// DefaultIdle is the default of package shard, which a Sandbox must repeat.
// TestASandboxBehavesAsANode keeps them equal.
const DefaultIdle = 2 * time.Minute

// IdleOf returns the time after which an idle entity is passivated. It is negative for never.
func IdleOf(s Sharding) time.Duration {
	if s.Remember {
		return cmp.Or(s.Idle, -1)
	}
	return cmp.Or(s.Idle, DefaultIdle)
}
