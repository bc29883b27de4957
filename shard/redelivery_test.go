package shard

import (
	"fmt"
	"strings"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/budget"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/transfer"
	"github.com/troupe-go/troupe/transport"
)

// A rig stands in for the router and the port of a redelivery and a custody.
type rig struct {
	sink
	t       *testing.T
	now     time.Time
	budget  *budget.Budget
	route   route
	out     redelivery
	custody custody

	full    bool // the lane takes nothing
	awaited bool // asks wait for their reply
	healthy bool // former owners have only lost their leases
	sent    []string
	dropped []string
}

func newRig(t *testing.T) *rig {
	g := &rig{t: t, now: time.Unix(1000, 0), budget: budget.New(100, 1<<20)}
	l := &link{port: g, drops: new(drops.Counter[Drop])}
	g.out = redelivery{link: l, route: &g.route, budget: g.budget, env: g}
	g.custody = custody{link: l, budget: g.budget, env: g}
	g.moveTo(1, false)
	return g
}

// Send records a message as "ID:predecessor-number", with a star if an earlier owner may have handled it.
func (g *rig) Send(_ troupe.ID, _ peerlink.Lane, frame []byte) error {
	if g.full {
		return transport.ErrFull
	}
	e, payload, err := envelope.Parse(frame)
	if e.Kind == envelope.ProxyMessage {
		wantText(g.t, "the original sender", e.Node, leaver.String())
		e, _, err = envelope.Parse(payload)
	}
	text := fmt.Sprintf("%s:%d-%d", e.ID, e.After, e.Number)
	if e.Kind != envelope.Message {
		q, _ := window.DecodeQuestion(payload)
		text = fmt.Sprintf("%d-%d?", q.First, q.Last)
	} else if e.Flags&envelope.FlagRepeat != 0 {
		text += "*"
	}
	g.sent = append(g.sent, text)
	return err
}

func (g *rig) hasFailed(troupe.ID) bool                  { return !g.healthy }
func (g *rig) awaits(uint64) bool                        { return g.awaited }
func (g *rig) overdraw(id string, size int) bool         { return g.budget.Take(id, size) == budget.Granted }
func (g *rig) dropUnacked(m *unacked, why Drop, _ error) { g.dropHeld(troupe.ID{}, m.frame, why) }

func (g *rig) dropHeld(_ troupe.ID, frame []byte, why Drop) {
	e, _, _ := envelope.Parse(frame)
	g.dropped = append(g.dropped, e.ID+" "+string(why))
}

// want checks what was sent and dropped since its last call, and how many messages are charged.
func (g *rig) want(sent string, charged int, dropped ...string) {
	g.t.Helper()
	wantText(g.t, "sent", strings.Join(g.sent, " "), sent)
	wantText(g.t, "charged", g.budget.Len(), fmt.Sprint(charged))
	wantText(g.t, "dropped", g.dropped, fmt.Sprint(dropped))
	g.sent, g.dropped = nil, nil
}

func (g *rig) moveTo(owner int, handedOff bool) {
	g.route.setTarget(ownerAt(owner), false)
	g.out.follow(g.route.target, handedOff)
}

// send sends a tell for each ID, or an ask if that is "ask".
func (g *rig) send(ids ...string) {
	for _, id := range ids {
		e := envelope.Header{Kind: envelope.Message, Flags: envelope.FlagKept, Number: 1, ID: id}
		m := unacked{frame: e.Append(nil), account: g.budget.KeyOf(id), size: 1}
		if id == "ask" {
			m.ask, g.awaited = &unackedAsk{body: memoShell.zero(), own: true, correlation: 1}, true
		}
		if _, err := g.out.send(g.route.target, m); err == nil {
			g.budget.Force(id, m.size)
		}
	}
}

func (g *rig) resend() bool {
	to := g.route.target
	return g.out.resend(to.epoch, g.now, func(k *numbered, after uint64) error { return g.out.retransmit(to, k, after) })
}

func handled(lo, hi uint64) window.Confirmation {
	return window.Confirmation{Done: []window.Range{{Lo: lo, Hi: hi}}}
}

func lacks(owner int, first uint64) window.Confirmation {
	return window.Confirmation{Again: first, Epoch: ownerAt(owner).epoch}
}

func TestRedeliveryRepeatsOnlyUnacknowledgedMessagesAfterACrash(t *testing.T) {
	g := newRig(t)
	g.send("a", "b")
	g.full = true
	g.send("refused")
	g.full = false
	g.send("c")
	g.want("a:0-1 b:1-2 c:2-3", 3)
	g.out.receive(ownerAt(1).home, handled(2, 2))
	g.moveTo(2, false)
	g.resend()
	g.want("a:0-1* c:1-3*", 2)
	g.out.receive(ownerAt(2).home, handled(1, 3))
	g.out.receive(ownerAt(1).home, handled(1, 3))
	g.want("", 0)
}

func TestRedeliveryAsksTheNewOwnerAfterAHandoff(t *testing.T) {
	g := newRig(t)
	g.send("a", "b")
	g.moveTo(2, true)
	g.resend()
	wantText(t, "question", g.out.question(g.route.target, g.now), "<nil>")
	g.want("a:0-1 b:1-2 1-2?", 2)
	wantText(t, "the former owner gets a redelivery", g.out.receive(ownerAt(1).home, lacks(1, 1)), "false")
	wantText(t, "the owner gets a redelivery", g.out.receive(ownerAt(2).home, lacks(2, 2)), "true")
	g.resend()
	g.want("b:1-2*", 2)
}

// actor.ErrFull is the refusal of a host on the same node.
func TestRedeliveryWaitsForAnOwnerWithoutCapacity(t *testing.T) {
	for _, refusal := range []error{transport.ErrFull, actor.ErrFull} {
		g := newRig(t)
		g.send("a")
		g.moveTo(2, false)
		done := g.out.resend(g.route.target.epoch, g.now, func(*numbered, uint64) error { return refusal })
		wantText(t, "done after "+refusal.Error(), done, "false")
		wantText(t, "done later", g.resend(), "true")
		g.want("a:0-1 a:0-1*", 1)
	}
}

func TestRedeliveryKeepsAnAcknowledgedAskUntilItEnds(t *testing.T) {
	g := newRig(t)
	g.send("ask")
	g.out.receive(ownerAt(1).home, handled(1, 1))
	g.out.sweep(g.now, nil, time.Minute)
	g.moveTo(2, false)
	g.resend()
	g.want("ask:0-1 ask:0-1*", 1)
	g.awaited = false
	g.out.sweep(g.now, nil, time.Minute)
	g.want("", 0)
}

func TestRedeliveryDropsAPoisonMessage(t *testing.T) {
	g := newRig(t)
	g.send("a")
	for crashes := range maxOwners {
		g.moveTo(2+crashes, false)
		g.resend()
	}
	g.want("a:0-1"+strings.Repeat(" a:0-1*", maxOwners-1), 0, "a "+string(DropPoison))
}

func TestRedeliveryDoesNotCountLostLeases(t *testing.T) {
	g := newRig(t)
	g.healthy = true
	g.send("a")
	for lost := range 3 * maxOwners {
		g.moveTo(2+lost, false)
		g.resend()
	}
	g.want("a:0-1"+strings.Repeat(" a:0-1*", 3*maxOwners), 1)
}

func TestRedeliveryDropsOnlyWhatItHasNotEntrusted(t *testing.T) {
	g := newRig(t)
	g.send("ask", "a")
	copies := transfer.New(g)
	commit := g.out.entrust(copies, leaver)
	commit()
	g.send("b")
	g.out.abandon()
	wantText(t, "copies", copies.Len(), "1")
	g.want("ask:0-1 a:1-2 b:2-3", 0, "ask "+string(DropUnconfirmed), "b "+string(DropUnconfirmed))
}
