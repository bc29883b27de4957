package admission

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

const (
	// attempts is how many checks in a row must fail before a refusal. A failover to an asynchronous
	// standby can lose the marker of one.
	attempts = 3
	// contactLasts is how long a member's answer shows that its cluster runs. A joiner asks every second.
	contactLasts = 3 * time.Second

	refusalAdvice = "give it the cluster's database; for a staging copy, see docs/operations/staging.md"
)

var (
	errOtherDatabase = errors.New("this node uses another database than the cluster, such as a copy or an empty one")
	// errUnshared is errOtherDatabase for a member that is not known to need a shared store.
	errUnshared = fmt.Errorf("%w", errOtherDatabase)
)

// A contact is the latest answer of a member that this node has asked.
type contact struct {
	cluster member.ClusterID
	at      time.Time
}

func (g *Gate) noteContact(ack gossip.InitJoinAck) {
	if !ack.Invitation {
		g.locked(func() { g.contact = contact{ack.ID, time.Now()} })
	}
}

// Answering returns the cluster whose members answer this joining node, or zero.
func (g *Gate) Answering() member.ClusterID {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(g.contact.at) > contactLasts {
		return 0
	}
	return g.contact.cluster
}

// checkMember delivers a member's offer to join once its database is known. Without a result it
// delivers nothing, and the membership asks again.
func (g *Gate) checkMember(in gossip.Received, ack gossip.InitJoinAck) {
	g.checks <- struct{}{}
	defer func() { <-g.checks }()
	for attempt := 1; g.ctx.Err() == nil && !g.joined(); attempt++ {
		err := g.check(in.From)
		requested := !ack.Invitation || g.Answering() == ack.ID // its answers are dropped meanwhile
		if attempt == attempts && requested {
			err = g.waiveStore(in.From, err)
		}
		switch {
		case err == nil:
			g.cfg.Deliver(in)
			return
		case !errors.Is(err, errOtherDatabase):
			g.reportUnproven(in.From, err)
			return
		case attempt == attempts:
			ack.Invitation = !requested
			in.Msg = ack
			in.OtherStore = fmt.Sprintf("%v: %s", err, refusalAdvice)
			g.cfg.Deliver(in)
			return
		}
		wake.Sleep(g.ctx, markerTTL) // so that the next marker is a new one
	}
}

// waiveStore returns the error of a check, or nil if neither side has a use for a shared store.
func (g *Gate) waiveStore(peer member.ID, err error) error {
	if !errors.Is(err, errUnshared) || !g.sharesNothing(peer) {
		return err
	}
	ownCluster := g.checkByTable()
	if ownCluster != nil { // a node that shares this database runs
		return err
	}
	waived := g.cfg.Use.Waive()
	if !waived {
		return err
	}
	g.warnings.Warn("joining a member that uses another database; this node cannot have stored state", "unshared", slog.Any("member", peer))
	return nil
}

// check returns nil if this node may join through a member, and errOtherDatabase if it must not.
func (g *Gate) check(peer member.ID) error {
	answer, err := g.ask(peer)
	switch {
	case err != nil:
		return err
	case answer.Result == noStore:
		return g.checkOthers(answer.Others)
	}
	return verdictOf(peer, answer.Result)
}

// checkOthers is check for a member without a store. The first of the other members that can read a store decides.
// The last node is only another joiner, so it decides only if no member has a store.
func (g *Gate) checkOthers(others []member.ID) (unproven error) {
	if err := g.checkByTable(); err != nil {
		return err
	}
	for i, id := range others {
		if i == len(others)-1 && unproven != nil {
			break
		}
		if err := g.probe(id); errors.Is(err, peerlink.ErrGone) {
			continue
		}
		switch answer, err := g.ask(id); {
		case err != nil, answer.Result == unreadable:
			unproven = fmt.Errorf("the member has no store, and member %v has not checked this node's", id.Address)
		case answer.Result != noStore:
			return verdictOf(id, answer.Result)
		}
	}
	return unproven
}

func verdictOf(peer member.ID, answer result) error {
	switch answer {
	case accepted:
		return nil
	case unshared:
		return fmt.Errorf("%w: member %v does not find what this node has just written", errUnshared, peer.Address)
	case missing:
		return fmt.Errorf("%w: member %v does not find what this node has just written", errOtherDatabase, peer.Address)
	default:
		return errors.New("the member cannot read its database")
	}
}

func (g *Gate) reportUnproven(peer member.ID, cause error) {
	if g.ctx.Err() != nil || g.joined() {
		return
	}
	g.warnings.Warn("cannot confirm that a member uses this node's database", "join", slog.Any("member", peer), slog.Any("error", cause))
	g.locked(func() {
		g.unproven = member.Wait{
			What: member.WaitJoin, Why: "this node joins once a member has confirmed that both use the same database",
			On:  []member.Blocker{{Node: peer, Why: "has not confirmed it: " + cause.Error()}},
			Act: "let both reach the database; if no member ever will, as after a change of its password or address, stop all members",
		}
	})
}

// Waits reports a join that waits for proof.
func (g *Gate) Waits() []member.Wait {
	var w member.Wait
	g.locked(func() { w = g.unproven })
	if w.What == "" || g.Answering() == 0 || g.joined() || g.env.IsEnding() {
		return nil
	}
	return []member.Wait{w}
}
