package entity

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/engine"
	"github.com/troupe-go/troupe/internal/limit"
	"github.com/troupe-go/troupe/internal/observe"
	"github.com/troupe-go/troupe/internal/work"
	"github.com/troupe-go/troupe/transport"
)

// These names are stored.
const (
	limitPrefix = "limit." // of the entity type
	limitID     = "permits"
)

const reportTimeout = 5 * time.Second

// A limitState is the one entity of a limit. It changes when a client comes or goes, and with each grant
// under a rate.
type limitState struct {
	Record limit.Record `cbor:"1,keyasint"`

	Arbiter  *limit.Arbiter  `cbor:"-" json:"-"` // of this incarnation
	Settings *limit.Settings `cbor:"-" json:"-"` // of Arbiter
}

// A limitHost is a limit on one node.
type limitHost struct {
	declared atomic.Pointer[Limit] // a Sandbox can replace it
	self     troupe.ID
	cluster  *troupe.Node // nil in a Sandbox
	port     *troupe.Port // carries requests for a report, each the name of a type
	endpoint *work.Endpoint

	typ    *Type[limitState]
	client *Client[limitState]
	report Op[limitState, limit.Report, limit.Answer]
	tick   Op[limitState, None, None]
}

func newLimitHost(l *Limit, n work.Node) *limitHost {
	h := &limitHost{self: n.ID(), endpoint: work.EndpointOf(n.Component, l.name), typ: Stored[limitState](limitPrefix + l.name)}
	h.declared.Store(l)
	// Release 0.5.0 calls this method until it knows the releases of all members.
	Method(h.typ, "report", func(s *limitState, c Ctx, r limit.Report) (limit.Answer, error) {
		return h.step(s, c, &r), nil
	})
	h.report = Method(h.typ, "report-extended", func(s *limitState, c Ctx, r limit.Report) (limit.Answer, error) {
		answer := h.step(s, c, &r)
		held, waiting := s.Arbiter.Counts()
		answer.Usage = &limit.Usage{Numbers: h.declared.Load().numbers, Held: held, Waiting: waiting}
		return answer, nil
	})
	h.tick = Method(h.typ, "tick", func(s *limitState, c Ctx, _ None) (None, error) {
		h.step(s, c, nil)
		return None{}, nil
	})
	return h
}

func joinLimit(l *Limit, n *troupe.Node, sharding []Sharding) (err error) {
	h := newLimitHost(l, n)
	h.cluster = n
	h.port, err = n.Open("troupe.limit/"+l.name, h)
	if err != nil {
		return err
	}
	sharding = ownSharding(sharding)
	sharding[0].Shards, sharding[0].ShardOf, sharding[0].Idle = 1, nil, 0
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

// TakesBack implements work.Limit. An unused permit of a mere rate blocks nothing.
func (h *limitHost) TakesBack() bool {
	s := h.declared.Load().settings
	return s.PerKey > 0 || s.Total > 0
}

func (h *limitHost) stats() observe.LimitStats {
	l := h.declared.Load()
	held, waiting := h.endpoint.Counts()
	return observe.LimitStats{Name: l.name, Numbers: l.numbers, Held: held, Waiting: waiting}
}

func (h *limitHost) step(s *limitState, c Ctx, r *limit.Report) limit.Answer {
	now, members := time.Now().UnixNano(), h.members()
	if settings := &h.declared.Load().settings; s.Settings != settings {
		s.Arbiter, s.Settings = limit.NewArbiter(*settings, s.Record, now), settings
	}
	uids := make([]int64, len(members))
	for i, m := range members {
		uids[i] = m.UID
	}
	out := s.Arbiter.Step(now, uids, r)
	s.Record = out.Record
	engine.TxOf(c).Repeatable()
	if out.Due != 0 {
		h.tick.After(c, "tick", time.Duration(out.Due-now), None{})
	}
	for _, client := range out.Ask { // the answer to its report follows the commit
		h.ask(members[slices.Index(uids, client.Node)], client.Type)
	}
	return out.Answer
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

// Receive implements troupe.PortHandler.
func (h *limitHost) Receive(_ troupe.ID, _ transport.Lane, typ []byte) { h.endpoint.Ask(string(typ)) }
