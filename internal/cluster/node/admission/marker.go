package admission

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/node"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/storage/lease"
	"github.com/troupe-go/troupe/store"
)

// A marker is a token of a lease that is named after the joiner's incarnation. The token stays readable
// after the lease has expired, so markerTTL only bounds the age of the write.
const markerTTL = 500 * time.Millisecond

// A message asks a member to look for a marker or, with a result, answers that.
type message struct {
	Marker  store.Token `cbor:"1,keyasint"`
	Private bool        `cbor:"2,keyasint,omitempty"` // the joiner's Config.Private
	Result  result      `cbor:"3,keyasint,omitempty"`
	Others  []member.ID `cbor:"4,keyasint,omitempty"` // with noStore: the nodes to ask instead
}

// A question is a message that waits for its answer.
type question struct {
	peer   member.ID
	marker store.Token
}

type result uint8

// The numbers are part of the protocol.
const (
	accepted result = iota + 1
	missing
	unreadable
	noStore
	unshared // missing, but the member has no use for a shared store
)

func (g *Gate) markerLease(joiner member.ID) string {
	return lease.JoinPrefix + g.cfg.Cluster + "/" + joiner.String()
}

// ask writes a marker, and returns whether a member finds it.
func (g *Gate) ask(peer member.ID) (message, error) {
	ctx, cancel := context.WithTimeout(g.ctx, 2*requestTimeout) // one request on each side
	defer cancel()
	lease, err := g.cfg.Store.Acquire(ctx, g.markerLease(g.env.Self), "troupe", markerTTL)
	if err != nil {
		return message{}, fmt.Errorf("this node cannot write to its database: %w", err)
	}
	answers := make(chan message, 1)
	g.locked(func() { g.questions[answers] = question{peer, lease.Token} })
	defer g.locked(func() { delete(g.questions, answers) })
	for ctx.Err() == nil {
		g.send(peer, message{Marker: lease.Token, Private: g.cfg.Private})
		select {
		case answer := <-answers:
			return answer, nil
		case <-time.After(markerTTL): // a link may have lost either message
		case <-ctx.Done():
		}
	}
	return message{}, errors.New("the member has not answered")
}

// Receive implements mux.Handler.
func (g *Gate) Receive(from member.ID, _ peerlink.Lane, payload []byte) {
	var msg message
	switch err := cbor.Unmarshal(payload, &msg); {
	case err != nil || msg.Marker == 0:
		g.env.Drops.Add(node.DropBadMembership)
	case msg.Result == 0:
		g.start(task{from, answeringJoiner}, func() {
			g.send(from, message{Marker: msg.Marker, Result: g.findMarker(from, msg), Others: g.othersFor(from)})
		})
	default:
		g.locked(func() {
			for answers, q := range g.questions {
				if q == (question{from, msg.Marker}) {
					wake.Offer(answers, msg)
				}
			}
		})
	}
}

// An arrival is a node with a store that is about to become a member.
type arrival struct {
	id member.ID
	at time.Time
}

// othersFor returns the nodes that a joiner must ask if this one has no store. The last is an earlier joiner, so
// that two nodes with different databases cannot join at once.
func (g *Gate) othersFor(joiner member.ID) (others []member.ID) {
	if g.cfg.Store != nil {
		return nil
	}
	others = member.SelectIDs(g.env.View().Members, func(m member.Member) bool { return m.ID != g.env.Self && m.Status != member.Down })
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(g.arrival.at) > 2*requestTimeout {
		g.arrival = arrival{joiner, time.Now()}
	}
	return append(others, g.arrival.id)
}

func (g *Gate) findMarker(joiner member.ID, question message) result {
	if g.cfg.Store == nil {
		return noStore
	}
	if g.cfg.Private && question.Private {
		return accepted
	}
	ctx, cancel := context.WithTimeout(g.ctx, requestTimeout)
	defer cancel()
	lease, err := g.cfg.Store.Holder(ctx, g.markerLease(joiner))
	if err != nil {
		return unreadable
	}
	switch {
	case lease.Token >= question.Marker:
		return accepted
	case g.sharesNothing(joiner):
		return unshared
	}
	g.logRefusal(joiner, "its marker is not in this node's database")
	return missing
}

func (g *Gate) logRefusal(joiner member.ID, reason string) {
	g.warnings.Warn("a node was refused: it uses another database", reason, slog.Any("joiner", joiner))
}

func (g *Gate) send(to member.ID, msg message) {
	payload, _ := cbor.Marshal(msg)     // it has only plain values
	_ = g.port.SendControl(to, payload) // the joiner asks again
}
