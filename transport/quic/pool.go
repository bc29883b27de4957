package quic

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"

	quicgo "github.com/quic-go/quic-go"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/transport/internal/native"
)

// A pool shares outbound connections between lanes. A connection ends with its last stream.
type pool struct {
	transport *quicgo.Transport

	mu    sync.Mutex
	conns map[poolKey]*pooled
}

// A poolKey includes the incarnation: the connection to a crashed predecessor may still look open.
type poolKey struct {
	at   netip.AddrPort
	peer member.ID
}

type pooled struct {
	*quicgo.Conn
	streams int
}

func (p *pool) dial(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	d := native.DialOf(ctx)
	key := poolKey{to, d.Peer}
	c := p.share(key)
	if c == nil {
		conn, err := p.transport.Dial(ctx, net.UDPAddrFromAddrPort(to), withProtocol(d.TLS()), settings(-1))
		if err != nil {
			return nil, translate(err)
		}
		c = &pooled{Conn: conn, streams: 1}
		p.mu.Lock()
		p.conns[key] = c
		p.mu.Unlock()
	}
	s, err := c.OpenStreamSync(ctx)
	if err != nil {
		p.release(key, c)
		return nil, translate(err)
	}
	urgency := int8(3)
	if d.Control {
		urgency = 0
	}
	s.SetPriority(urgency, true)
	return &stream{Stream: s, conn: c.Conn, release: func() { p.release(key, c) }}, nil
}

func (p *pool) share(key poolKey) *pooled {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.conns[key]
	if c == nil || c.streams == 0 || c.Context().Err() != nil {
		return nil
	}
	c.streams++
	return c
}

func (p *pool) release(key poolKey, c *pooled) {
	p.mu.Lock()
	c.streams--
	last := c.streams == 0
	p.mu.Unlock()
	if !last {
		return
	}
	hangUp(c.Conn) // before it leaves the pool, so that close waits for the closing packet
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conns[key] == c {
		delete(p.conns, key)
	}
}

func (p *pool) close() {
	p.mu.Lock()
	conns := slices.Collect(maps.Values(p.conns))
	p.mu.Unlock()
	for _, c := range conns {
		hangUp(c.Conn)
	}
}
