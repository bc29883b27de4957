package entity

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/limit"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// These names are stored.
const (
	limitPrefix = "limit." // of the entity type
	limitID     = "permits"
	overridesID = "overrides"
)

const reportTimeout = 5 * time.Second

// A limitState is one of a limit's two entities, which share a shard. That of limitID has the Record, which changes
// when a client comes or goes, and with each grant under a rate. That of overridesID has only the Overrides.
type limitState struct {
	Record    limit.Record     `cbor:"1,keyasint"`
	Overrides *limit.Overrides `cbor:"2,keyasint,omitempty"`

	Arbiter *limit.Arbiter `cbor:"-" json:"-"` // of this incarnation
	Policy  *limit.Policy  `cbor:"-" json:"-"` // of Arbiter
	Numbers string         `cbor:"-" json:"-"` // of Policy
}

func (s *limitState) stored() limit.Overrides {
	if s.Overrides == nil {
		return limit.Overrides{}
	}
	return *s.Overrides
}

// A limitHost is a limit on one node.
type limitHost struct {
	declared atomic.Pointer[Limit] // a Sandbox can replace it
	self     troupe.ID
	cluster  *troupe.Node // nil in a Sandbox
	port     *mux.Port    // carries requests for a report, each the name of a type
	endpoint *work.Endpoint
	// committed has the last overrides that were stored on this node. Through it they reach the arbiter
	// even if the caller of the change has gone.
	committed atomic.Pointer[limit.Overrides]

	typ      *Type[limitState]
	client   *Client[limitState]
	report   opFunc[limitState, limit.Report, limit.Answer]
	tick     opFunc[limitState, None, None]
	override opFunc[limitState, limit.Change, uint64]
	apply    opFunc[limitState, uint64, None]
	status   opFunc[limitState, bool, limit.Status]
}

func newLimitHost(l *Limit, n work.Node) *limitHost {
	h := &limitHost{self: n.ID(), endpoint: work.EndpointOf(n.Component, l.name), typ: Stored[limitState](limitPrefix + l.name)}
	h.declared.Store(l)
	report := func(s *limitState, c Ctx, r limit.Report) (limit.Answer, error) { return h.step(s, c, &r, 0) }
	h.report = declare(h.typ, "report-extended", false, report)
	h.apply = declare(h.typ, "apply", false, func(s *limitState, c Ctx, version uint64) (None, error) {
		_, err := h.step(s, c, nil, version)
		return None{}, err
	})
	h.tick = declare(h.typ, "tick", false, func(s *limitState, c Ctx, _ None) (None, error) {
		_, err := h.step(s, c, nil, 0)
		return None{}, err
	})
	h.override = declare(h.typ, "override", false, h.storeChange)
	h.status = declare(h.typ, "status", false, func(s *limitState, c Ctx, withKeys bool) (limit.Status, error) {
		engine.TxOf(c).Repeatable()
		if err := h.refresh(s, c, 0); err != nil {
			return limit.Status{}, err
		}
		return s.Policy.Status(time.Now().UnixNano(), withKeys), nil
	})
	return h
}

func joinLimit(l *Limit, n *troupe.Node, sharding []Sharding) (err error) {
	h := newLimitHost(l, n)
	h.cluster = n
	h.port, err = extension.Open(n).OpenPort(n, "troupe.limit/"+l.name, h)
	if err != nil {
		return err
	}
	sharding = ownSharding(sharding)
	sharding[0].Shards, sharding[0].ShardOf, sharding[0].Idle = 1, nil, -1 // after a passivation, each key would wait for its rate
	err = h.connect(h.typ.Join(n, sharding...))
	if err != nil {
		h.port.Close()
		return err
	}
	observe.Of(n).Limits.Add(h.stats)
	return nil
}

// ownSharding returns a copy that has at least one element.
func ownSharding(given []Sharding) []Sharding {
	if len(given) == 0 {
		return []Sharding{{}}
	}
	return slices.Clone(given)
}

type limitKey string

func sandboxLimit(l *Limit, s *Sandbox) error {
	fresh := newLimitHost(l, s.node)
	h := s.Component(limitKey(l.name), func() any { return fresh }).(*limitHost)
	if h != fresh {
		h.declared.Store(l)
		return nil
	}
	return h.connect(h.typ.In(s))
}

func (h *limitHost) connect(c *Client[limitState], err error) error {
	if err != nil {
		return err
	}
	h.client = c.WithTimeout(reportTimeout)
	h.endpoint.Connect(h)
	return nil
}

// Report implements work.Limit.
func (h *limitHost) Report(r limit.Report) (limit.Answer, error) {
	return h.report(context.Background(), h.client, limitID, r)
}

func (h *limitHost) stats() observe.LimitStats {
	l := h.declared.Load()
	held, waiting := h.endpoint.Counts()
	return observe.LimitStats{Name: l.name, Numbers: l.numbers.String(), Held: held, Waiting: waiting}
}

// step runs the arbiter, with overrides of at least the given version. r may be nil.
func (h *limitHost) step(s *limitState, c Ctx, r *limit.Report, version uint64) (limit.Answer, error) {
	engine.TxOf(c).Repeatable()
	if err := h.refresh(s, c, version); err != nil {
		return limit.Answer{}, err
	}
	now, members := time.Now().UnixNano(), h.members()
	if s.Arbiter == nil {
		s.Arbiter = limit.NewArbiter(s.Policy.Settings(), s.Record, now)
	}
	uids := make([]int64, len(members))
	for i, m := range members {
		uids[i] = m.UID
	}
	out := s.Arbiter.Step(now, uids, r)
	s.Record = out.Record
	if out.Due != 0 {
		bind(c, h.tick, None{}).schedule(c.call, "tick", time.Duration(out.Due-now), false)
	}
	for _, client := range out.Ask { // the answer to its report follows the commit
		h.ask(members[slices.Index(uids, client.Node)], client.Type)
	}
	held, waiting := s.Arbiter.Counts()
	out.Answer.Usage = &limit.Usage{Numbers: s.Numbers, Held: held, Waiting: waiting}
	if out.Inform {
		out.Answer.Policy = s.Policy
	}
	return out.Answer, nil
}

func (h *limitHost) members() (all []troupe.ID) {
	if h.cluster == nil {
		return []troupe.ID{h.self}
	}
	for _, m := range h.cluster.View().Members {
		all = append(all, m.ID)
	}
	return all
}

func (h *limitHost) ask(node troupe.ID, typ string) {
	if node == h.self {
		h.endpoint.Ask(typ)
		return
	}
	_ = h.port.Send(node, h.port.Lane(0), []byte(typ)) // a client also reports by itself
}

// Receive implements mux.Handler.
func (h *limitHost) Receive(_ troupe.ID, _ peerlink.Lane, typ []byte) { h.endpoint.Ask(string(typ)) }
