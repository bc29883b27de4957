package transport

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"net"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/storage/relay"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/transport/internal/native"
)

// Relay passes links through the database, for platforms whose instances cannot connect to each other. It suits
// up to eight nodes that always have CPU. A call to another node takes longer than over [TCP], and a node that
// cannot reach the database pauses all its entities.
//
// A node with this transport opens no port and invents its address. It ignores the Listen, Advertise, Seeds and
// Contacts of its configuration, and implies NoCrashDetection and fast failover. All nodes of a cluster must use it.
//
// Links are always encrypted. Without a secret, any process that can write to the database can join the cluster,
// so a node with an encrypted type requires one.
type Relay struct {
	// Store carries the links. Leave it nil for a node, which uses its own store.
	Store driver.Relay
}

// Listen opens an endpoint whose mailbox is named by cfg.Listen, or by a new address if that is zero; see [Transport].
func (r Relay) Listen(ctx context.Context, cfg Config, h peerlink.Handler) (Endpoint, error) {
	if r.Store == nil {
		return nil, errors.New("transport: Relay.Store is nil")
	}
	cfg.Listen = cmp.Or(cfg.Listen, relay.NewAddress())
	cfg.MaxBackoff = cmp.Or(cfg.MaxBackoff, max(cfg.MinBackoff, 250*time.Millisecond)) // a failed attempt has waited already
	cfg = cfg.withDefaults()
	observer, _ := h.(relay.Observer)
	n := &relayNetwork{cfg: relay.Config{Store: r.Store, Self: member.ID{UID: cfg.UID}, Timeout: cfg.WriteTimeout, Observer: observer, Log: cfg.Log}}
	return listen(ctx, cfg, n, h)
}

// relayNetwork is the relay of one endpoint.
type relayNetwork struct {
	cfg  relay.Config
	open *relay.Network // nil before listen
}

func (n *relayNetwork) listen(_ context.Context, at member.Address) (net.Listener, member.Address, error) {
	at.Port = cmp.Or(at.Port, 1+rand.IntN(math.MaxUint16))
	n.cfg.Self.Address = at
	n.open = relay.Open(n.cfg)
	return n.open, at, nil
}

func (*relayNetwork) places(_ context.Context, of member.Address) ([]member.Address, error) {
	return []member.Address{of}, nil
}

// dial lets the control lane wait for regular exchanges, so that heartbeats cost no further transactions.
func (n *relayNetwork) dial(ctx context.Context, place member.Address) (net.Conn, error) {
	return n.open.Dial(place, !native.DialOf(ctx).Control)
}
