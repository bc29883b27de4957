package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard/internal/authority"
	"github.com/troupe-go/troupe/shard/internal/locate"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
	"github.com/troupe-go/troupe/wire"
)

// errNoAdmin means that the node cannot query other nodes.
const errNoAdmin = actor.Error("shard: this node asks no other")

// absent reports whether err means that a node has not joined the type.
func absent(err error) bool {
	return errors.Is(err, ErrNotJoined) || errors.Is(err, troupe.ErrNotServed)
}

// Move implements [Region].
func (m *monitor) Move(ctx context.Context, shard string, to troupe.Address) error {
	return m.operate(ctx, authority.Relocation{Shard: shard, To: to, Now: true})
}

// Release implements [Region].
func (m *monitor) Release(ctx context.Context, shard string) error {
	return m.operate(ctx, authority.Relocation{Shard: shard, Release: true})
}

// SetHome pins a shard to an address, like [Region.Move], but no node needs to be running there.
// The shard moves there whenever an eligible node has that address, and is placed normally
// otherwise. The zero address removes the pin. Every node keeps the pins; with a store they also
// survive a restart of the whole cluster. SetHome returns once the coordinator has recorded the
// pin. With a ring it returns [ErrComputed].
func (e *Entities[M]) SetHome(ctx context.Context, shard string, at troupe.Address) error {
	return e.r.monitor.operate(ctx, authority.Relocation{Shard: shard, To: at})
}

// operate sends an operator's request to the node that places the shard.
func (m *monitor) operate(ctx context.Context, want authority.Relocation) error {
	if _, ok := m.r.slots.named(want.Shard); !ok {
		return fmt.Errorf("%w: %q of %s", ErrNoShard, want.Shard, m.r.typ.Name)
	}
	_, deciders, ok := m.r.control.Why(want.Shard)
	if !ok {
		return ErrEnded
	}
	switch {
	case len(deciders) == 0:
		return fmt.Errorf("%w: %s", ErrUndecided, protocol.NameRole(troupe.Wait{Why: "no eligible member is Up"}, m.r.typ.Role).Why)
	case deciders[0] == m.r.self:
		return m.r.control.Relocate(want)
	}
	_, err := askAdmin(ctx, m.r.node.admin(), deciders[0], relocate{Type: m.r.typ.Name, Relocation: want})
	return err
}

// Drain makes a node hand off the shards of all types, as far as other nodes can take them, and
// accept no more until [Resume]. The node keeps routing. Drain returns once the node has received
// the request.
func Drain(ctx context.Context, n *troupe.Node, at troupe.ID) error {
	return setDrained(ctx, n, at, true)
}

// Resume ends what Drain began.
func Resume(ctx context.Context, n *troupe.Node, at troupe.ID) error {
	return setDrained(ctx, n, at, false)
}

func setDrained(ctx context.Context, n *troupe.Node, at troupe.ID, on bool) error {
	o, err := openAdmin(n)
	if err == nil {
		_, err = askAdmin(ctx, o, at, spareNode{On: on})
	}
	if err != nil {
		return fmt.Errorf("drain: %w", err)
	}
	return nil
}

func (m *monitor) setDrained(on bool) {
	m.drained.Store(on)
	m.r.control.Post(region.SetDrained{On: on})
}

// An admin is the actor on each node that answers status queries and operators' requests.
type admin struct {
	node     *troupe.Node
	protocol *wire.Protocol[adminRequest]
	open     sync.Once
	err      error // of opening
}

const (
	adminName = "troupe.shards"
	// askWithin bounds a question to another node, so that one which is silent costs
	// the answer of the others no more than that.
	askWithin = 2 * time.Second
)

// An adminRequest is a message to an admin actor.
//
//sumtype:decl
type adminRequest interface{ adminRequest() }

type (
	askAccount struct {
		Type, Shard, ID string
		Reply           actor.Reply[account] `cbor:"-"`
	}
	askStats struct {
		Type  string
		Reply actor.Reply[RegionStats] `cbor:"-"`
	}
	askLocations struct {
		Type   string
		Shards []int
		Owners []troupe.ID                // that have messages of the asking node, and do not answer it as members
		Reply  actor.Reply[locate.Answer] `cbor:"-"`
	}
	relocate struct {
		Type       string
		Relocation authority.Relocation
		Reply      actor.Reply[done] `cbor:"-"`
	}
	spareNode struct {
		On    bool
		Reply actor.Reply[done] `cbor:"-"`
	}
)

// done is an empty reply.
type done struct{}

func (askAccount) adminRequest() {}

func (askStats) adminRequest() {}

func (askLocations) adminRequest() {}

func (m askLocations) WithReply(r actor.Reply[locate.Answer]) adminRequest { m.Reply = r; return m }

func (relocate) adminRequest() {}

func (spareNode) adminRequest() {}

func (m askAccount) WithReply(r actor.Reply[account]) adminRequest { m.Reply = r; return m }

func (m askStats) WithReply(r actor.Reply[RegionStats]) adminRequest { m.Reply = r; return m }

func (m relocate) WithReply(r actor.Reply[done]) adminRequest { m.Reply = r; return m }

func (m spareNode) WithReply(r actor.Reply[done]) adminRequest { m.Reply = r; return m }

type adminKey struct{}

// openAdmin opens the admin actor of a node, if it is not open yet.
func openAdmin(n *troupe.Node) (*admin, error) {
	o := n.Component(adminKey{}, func() any { return &admin{node: n} }).(*admin)
	o.open.Do(func() { o.err = cmp.Or(o.serve(), joinedOn(n).routes.Start(n, joinedOn(n).slotOf)) })
	return o, o.err
}

func (o *admin) serve() error {
	p, err := wire.NewProtocol[adminRequest](
		wire.Request("troupe.shard.account", askAccount{}),
		wire.Request("troupe.shard.stats", askStats{}),
		wire.Request("troupe.shard.locations", askLocations{}),
		wire.Request("troupe.shard.relocate", relocate{}),
		wire.Request("troupe.shard.drain", spareNode{}),
	)
	if err != nil {
		return err
	}
	o.protocol = p
	ref, err := actor.Spawn(o.node, adminName, func(*actor.Ctx[adminRequest]) (actor.Behavior[adminRequest], error) { return o.handle, nil })
	if errors.Is(err, actor.ErrStopped) {
		return troupe.ErrEnding
	}
	if err != nil {
		return err
	}
	return troupe.Serve(o.node, adminName, ref, p)
}

// handle answers at once: the loops that it asks never wait.
func (o *admin) handle(c *actor.Ctx[adminRequest], m adminRequest) error {
	types := joinedOn(o.node)
	switch m := m.(type) {
	case askAccount:
		of, err := types.named(m.Type)
		if err != nil {
			return m.Reply.Fail(c, err)
		}
		return m.Reply.Send(c, of.account(m.Shard, m.ID))
	case askStats:
		of, err := types.named(m.Type)
		if err != nil {
			return m.Reply.Fail(c, err)
		}
		return m.Reply.Send(c, of.Stats())
	case askLocations:
		of, err := types.named(m.Type)
		if err == nil && !of.Registered() {
			err = ErrUndecided
		}
		if err != nil {
			return m.Reply.Fail(c, err)
		}
		c.Background(func() error {
			_ = m.Reply.Send(c, of.r.locations(c, m.Shards, m.Owners)) // the locator asks again
			return nil
		})
		return nil
	case relocate:
		of, err := types.named(m.Type)
		if err == nil {
			err = of.r.control.Relocate(m.Relocation)
		}
		if err != nil {
			return m.Reply.Fail(c, err)
		}
		return m.Reply.Send(c, done{})
	case spareNode:
		types.drain(m.On)
		return m.Reply.Send(c, done{})
	default:
		return actor.ErrUnhandled
	}
}

// askAdmin asks the admin actor of a node, which may be this one.
func askAdmin[R any, Q actor.Request[adminRequest, R]](ctx context.Context, o *admin, at troupe.ID, q Q) (none R, _ error) {
	if o == nil {
		return none, errNoAdmin
	}
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	answer, err := actor.Ask(ctx, troupe.Remote(o.node, at, adminName, o.protocol), q)
	if err != nil {
		return answer, fmt.Errorf("%s: %w", at, err)
	}
	return answer, nil
}
