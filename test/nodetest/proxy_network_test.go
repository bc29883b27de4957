//go:build full || acceptance

package nodetest

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/transport"
)

// A proxyNetwork passes every connection through a proxy. Unlike transport.Memory, it can close only one end of a
// connection, and can give the address of a running node to another one.
type proxyNetwork struct {
	mu    sync.Mutex
	hosts map[netip.Addr]*proxyHost // the latest at each address
}

// A proxyHost is one node's attachment to the network, and its listener.
type proxyHost struct {
	heldUntil atomic.Int64 // in Unix nanoseconds
	at        netip.AddrPort
	backlog   chan net.Conn
	closed    chan struct{}
	closeOnce sync.Once
	unplugged atomic.Bool // nothing passes between the host and its peers
	behind    atomic.Bool // it reaches only the other hosts that have this set
	refusing  atomic.Bool // the proxy refuses connections to the host
	peerEnds  []net.Conn  // the proxy's connections to the host's peers, guarded by proxyNetwork.mu
}

// attach links a node, whose name must be an IP address, through the proxy.
func (p *proxyNetwork) attach(cfg *troupe.Config) {
	p.mu.Lock()
	defer p.mu.Unlock()
	h := &proxyHost{at: netip.MustParseAddrPort(cfg.Listen), backlog: make(chan net.Conn), closed: make(chan struct{})}
	if p.hosts == nil {
		p.hosts = map[netip.Addr]*proxyHost{}
	}
	p.hosts[h.at.Addr()] = h
	cfg.Transport = transport.TCP{
		ListenTCP: func(context.Context, netip.AddrPort) (net.Listener, error) { return h, nil },
		DialTCP:   func(ctx context.Context, to netip.AddrPort) (net.Conn, error) { return p.dial(ctx, h, to) },
	}
}

// unplug makes a host and its peers silent for each other.
func (p *proxyNetwork) unplug(address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hosts[netip.MustParseAddr(address)].unplugged.Store(true)
}

// moveBehindPartition cuts a host off, together with those that were moved before.
func (p *proxyNetwork) moveBehindPartition(address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hosts[netip.MustParseAddr(address)].behind.Store(true)
}

// hold delays a host's bytes in both directions, and returns when they flow again.
func (p *proxyNetwork) hold(address string, d time.Duration) {
	p.mu.Lock()
	p.hosts[netip.MustParseAddr(address)].heldUntil.Store(time.Now().Add(d).UnixNano())
	p.mu.Unlock()
	time.Sleep(d)
}

// hide makes a host look crashed to its peers, whose connections are closed and refused. The host only notices silence.
func (p *proxyNetwork) hide(address string) {
	p.unplug(address)
	p.mu.Lock()
	defer p.mu.Unlock()
	h := p.hosts[netip.MustParseAddr(address)]
	h.refusing.Store(true)
	for _, end := range h.peerEnds {
		_ = end.Close()
	}
}

func separated(a, b *proxyHost) bool {
	return a != b && (a.unplugged.Load() || b.unplugged.Load() || a.behind.Load() != b.behind.Load())
}

func (p *proxyNetwork) dial(ctx context.Context, from *proxyHost, address netip.AddrPort) (net.Conn, error) {
	p.mu.Lock()
	to := p.hosts[address.Addr()]
	p.mu.Unlock()
	refused := &net.OpError{Op: "dial", Net: "proxy", Err: syscall.ECONNREFUSED}
	switch {
	case address == from.at:
		to = from
	case to == nil || to.refusing.Load():
		return nil, refused
	case separated(from, to):
		<-ctx.Done()
		return nil, ctx.Err()
	}
	client, front := net.Pipe()
	server, back := net.Pipe()
	select {
	case to.backlog <- server:
	case <-to.closed:
		return nil, refused
	}
	if from != to {
		p.mu.Lock()
		from.peerEnds = append(from.peerEnds, back)
		to.peerEnds = append(to.peerEnds, front)
		p.mu.Unlock()
	}
	go forwardBytes(front, back, from, to)
	go forwardBytes(back, front, to, from)
	return client, nil
}

// forwardBytes copies bytes until the source closes. Between separated hosts, it passes on neither bytes nor the close.
func forwardBytes(source, destination net.Conn, from, to *proxyHost) {
	buffer := make([]byte, 32<<10)
	for n, err := source.Read(buffer); err == nil; n, err = source.Read(buffer) {
		time.Sleep(time.Until(time.Unix(0, max(from.heldUntil.Load(), to.heldUntil.Load()))))
		if !separated(from, to) {
			_, _ = destination.Write(buffer[:n])
		}
	}
	if !separated(from, to) {
		_ = destination.Close()
	}
}

func (h *proxyHost) Accept() (net.Conn, error) {
	select {
	case conn := <-h.backlog:
		return conn, nil
	case <-h.closed:
		return nil, net.ErrClosed
	}
}

func (h *proxyHost) Close() error {
	h.closeOnce.Do(func() { close(h.closed) })
	return nil
}

func (h *proxyHost) Addr() net.Addr { return net.TCPAddrFromAddrPort(h.at) }
