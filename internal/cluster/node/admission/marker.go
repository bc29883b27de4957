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
	"github.com/troupe-go/troupe/internal/storage/lease"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
)

// A marker is a token of a lease that is named after the joiner's incarnation. The token stays readable
// after the lease has expired, so markerTTL only bounds the age of the write.
const markerTTL = 500 * time.Millisecond

// A message asks a member to look for a marker or, with a result, answers that.
type message struct {
	Marker  store.Token `cbor:"1,keyasint"`
	Private bool        `cbor:"2,keyasint,omitempty"` // the joiner's Config.Private
	Result  result      `cbor:"3,keyasint,omitempty"`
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
func (g *Gate) ask(peer member.ID, answers <-chan message) (result, error) {
	ctx, cancel := context.WithTimeout(g.ctx, 2*requestTimeout) // one request on each side
	defer cancel()
	lease, err := g.cfg.Store.Acquire(ctx, g.markerLease(g.env.Self), "troupe", markerTTL)
	if err != nil {
		return 0, fmt.Errorf("this node cannot write to its database: %w", err)
	}
	for ctx.Err() == nil {
		g.send(peer, message{Marker: lease.Token, Private: g.cfg.Private})
		select {
		case answer := <-answers:
			if answer.Marker == lease.Token {
				return answer.Result, nil
			}
		case <-time.After(markerTTL): // a link may have lost either message
		case <-ctx.Done():
		}
	}
	return 0, errors.New("the member has not answered")
}

// Receive implements mux.Handler.
func (g *Gate) Receive(from member.ID, _ transport.Lane, payload []byte) {
	var msg message
	switch err := cbor.Unmarshal(payload, &msg); {
	case err != nil || msg.Marker == 0:
		g.env.Drops.Add(node.DropBadMembership)
	case msg.Result == 0:
		g.start(task{from, answeringJoiner}, func(<-chan message) {
			g.send(from, message{Marker: msg.Marker, Result: g.findMarker(from, msg)})
		})
	default:
		g.locked(func() { wake.Offer(g.tasks[task{from, checkingMember}], msg) })
	}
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
	payload, _ := cbor.Marshal(msg)     // it has only numbers and a flag
	_ = g.port.SendControl(to, payload) // the joiner asks again
}
