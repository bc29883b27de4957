package limithost

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity/internal/builtin"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/entities/limit"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// These names are stored.
const (
	limitPrefix = "limit." // of the entity type
	limitID     = "permits"
	overridesID = "overrides"
)

// reportTimeout limits a client's report, which the client then repeats.
const reportTimeout = 5 * time.Second

// A state is one of a limit's two entities.
type state struct {
	// Record is that of limitID. It changes when a client comes or goes, and with each grant under
	// a rate.
	Record limit.Record `cbor:"1,keyasint"`
	// Overrides is that of overridesID, and nil before the first change.
	Overrides *limit.Overrides `cbor:"2,keyasint,omitempty"`

	// These are not stored. Each start of the entity builds them again, and the clients report what
	// they hold.
	Arbiter *limit.Arbiter `cbor:"-" json:"-"`
	Policy  *limit.Policy  `cbor:"-" json:"-"` // of Arbiter
	Numbers string         `cbor:"-" json:"-"` // of Policy, as text
}

func (s *state) stored() limit.Overrides {
	if s.Overrides == nil {
		return limit.Overrides{}
	}
	return *s.Overrides
}

// A host is a limit on one node. It implements work.Limit for that node's clients, and has the
// methods of the entities in case they are there.
type host struct {
	declared atomic.Pointer[Limit] // a Sandbox can replace it
	self     troupe.ID
	cluster  *troupe.Node   // nil in a Sandbox
	port     *mux.Port      // carries the arbiter's requests for a report, each the name of a type; nil in a Sandbox
	endpoint *work.Endpoint // has this node's clients

	// committed has the last overrides that were stored on this node. Through it they reach the
	// arbiter even if the caller of the change has gone.
	committed atomic.Pointer[limit.Overrides]

	typ      *spec.Type
	client   *send.Client // set before the endpoint is connected
	report   builtin.Op[limit.Report, limit.Answer]
	tick     builtin.Op[spec.None, spec.None]
	override builtin.Op[limit.Change, uint64]
	apply    builtin.Op[uint64, spec.None]
	status   builtin.Op[bool, limit.Status]
}

// newHost declares the limit's type for one node. The methods that only step or read the arbiter
// store no result, because a redelivery can run them again without harm.
func newHost(l *Limit, n work.Node) *host {
	h := &host{self: n.ID(), endpoint: work.EndpointOf(n.Component, l.name), typ: builtin.Stored[state](limitPrefix + l.name)}
	h.declared.Store(l)
	report := func(s *state, c running.Ctx, r limit.Report) (limit.Answer, error) { return h.step(s, c, &r, 0) }
	h.report = builtin.Method(h.typ, "report-extended", report)
	h.apply = builtin.Method(h.typ, "apply", func(s *state, c running.Ctx, version uint64) (spec.None, error) {
		_, err := h.step(s, c, nil, version)
		return spec.None{}, err
	})
	h.tick = builtin.Method(h.typ, "tick", func(s *state, c running.Ctx, _ spec.None) (spec.None, error) {
		_, err := h.step(s, c, nil, 0)
		return spec.None{}, err
	})
	h.override = builtin.Method(h.typ, "override", h.storeChange)
	h.status = builtin.Method(h.typ, "status", func(s *state, c running.Ctx, withKeys bool) (limit.Status, error) {
		c.Tx.Repeatable()
		if err := h.refresh(s, c, 0); err != nil {
			return limit.Status{}, err
		}
		return s.Policy.Status(time.Now().UnixNano(), withKeys), nil
	})
	return h
}

// connect takes the result of the type's Join, and lets the node's clients report.
func (h *host) connect(c *send.Client, err error) error {
	if err != nil {
		return err
	}
	h.client = c.WithTimeout(reportTimeout)
	h.endpoint.Connect(h)
	return nil
}

// Report implements work.Limit.
func (h *host) Report(r limit.Report) (limit.Answer, error) {
	return h.report.Call(context.Background(), h.client, limitID, r)
}

// stats returns this node's share of the limit, for its metrics.
func (h *host) stats() observe.LimitStats {
	l := h.declared.Load()
	held, waiting := h.endpoint.Counts()
	return observe.LimitStats{Name: l.name, Numbers: l.numbers.String(), Held: held, Waiting: waiting}
}

// step runs the arbiter once, with overrides of at least the given version, and carries out what it
// returns. r may be nil.
func (h *host) step(s *state, c running.Ctx, r *limit.Report, version uint64) (limit.Answer, error) {
	c.Tx.Repeatable()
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
		c.Schedule(h.tick.Bind(spec.None{}), "tick", time.Duration(out.Due-now), false)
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

// members returns the nodes whose clients may still hold permits.
func (h *host) members() (all []troupe.ID) {
	if h.cluster == nil {
		return []troupe.ID{h.self}
	}
	for _, m := range h.cluster.View().Members {
		all = append(all, m.ID)
	}
	return all
}

// ask has the client of a type on a node report soon, because the arbiter has news for it.
func (h *host) ask(node troupe.ID, typ string) {
	if node == h.self {
		h.endpoint.Ask(typ)
		return
	}
	_ = h.port.Send(node, h.port.Lane(0), []byte(typ)) // a client also reports by itself
}

// Receive implements mux.Handler. It takes the requests of ask from other nodes.
func (h *host) Receive(_ troupe.ID, _ peerlink.Lane, typ []byte) { h.endpoint.Ask(string(typ)) }
