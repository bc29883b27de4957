// Package quic links nodes by QUIC. Set troupe.Config.Transport to [Transport] on all nodes.
//
// A node uses one UDP socket, one connection to each peer, and one stream for each lane. Its
// certificates or shared secret apply to QUIC's own TLS session.
//
// No kernel closes the QUIC connections of a dead process, so a crash looks like a silent host.
package quic

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	quicgo "github.com/quic-go/quic-go"

	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/transport"
)

const (
	protocol     = "troupe"
	maxStreams   = 128 // twice the most lanes
	streamWindow = 4 << 20
	maxInbound   = 8192 // connections, including handshakes
	maxUnproven  = 256  // beyond this many, a caller must first prove its source address
	idleTimeout  = 10 * time.Second
	firstPacket  = 1200 // bytes; quic-go's default does not fit an MTU of 1280, and it never shrinks
)

// Transport is a [transport.Transport]. Without certificates or a secret its links are encrypted
// but not authenticated, and are restricted to loopback like those of [transport.TCP].
type Transport struct{}

// Listen binds cfg.Listen as a UDP address.
func (Transport) Listen(ctx context.Context, cfg transport.Config, h peerlink.Handler) (transport.Endpoint, error) {
	s := &socket{accepted: make(chan net.Conn), inbound: make(chan struct{}, maxInbound)}
	s.pool = pool{transport: &s.transport, conns: map[poolKey]*pooled{}}
	return transport.TCP{ListenTCP: s.bind, DialTCP: s.pool.dial}.Listen(ctx, cfg, h)
}

// settings gives the connection a window for all its streams, so that a lane whose reader is slow
// cannot block another.
func settings(incomingStreams int64) *quicgo.Config {
	return &quicgo.Config{
		MaxIdleTimeout: idleTimeout, KeepAlivePeriod: idleTimeout / 5, InitialPacketSize: firstPacket,
		MaxIncomingStreams: incomingStreams, MaxIncomingUniStreams: -1, MaxStreamReceiveWindow: streamWindow,
		InitialConnectionReceiveWindow: maxStreams * streamWindow, MaxConnectionReceiveWindow: maxStreams * streamWindow,
	}
}

func withProtocol(c *tls.Config) *tls.Config {
	c.NextProtos = []string{protocol}
	return c
}

// A socket is a net.Listener for the streams of all inbound connections.
type socket struct {
	transport quicgo.Transport
	pool      pool
	accepted  chan net.Conn
	inbound   chan struct{} // a semaphore
	ctx       context.Context
	cancel    context.CancelFunc
	running   sync.WaitGroup
}

func (s *socket) bind(_ context.Context, at netip.AddrPort) (net.Listener, error) {
	udp, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(at))
	if err != nil {
		return nil, err
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.transport.Conn, s.transport.ConnContext = udp, s.admit
	// Resets tell a peer at once that a connection has timed out on this side.
	s.transport.StatelessResetKey = new(quicgo.StatelessResetKey)
	_, _ = rand.Read(s.transport.StatelessResetKey[:]) // never fails
	s.transport.VerifySourceAddress = func(net.Addr) bool { return len(s.inbound) >= maxUnproven }
	return s, nil
}

func (s *socket) admit(ctx context.Context, _ *quicgo.ClientInfo) (context.Context, error) {
	select {
	case s.inbound <- struct{}{}:
		context.AfterFunc(ctx, func() { <-s.inbound })
		return ctx, nil
	default:
		return nil, errors.New("too many connections")
	}
}

// StartTLS implements native.Listener.
func (s *socket) StartTLS(config func() *tls.Config) error {
	l, err := s.transport.Listen(&tls.Config{
		SessionTicketsDisabled: true,
		GetConfigForClient:     func(*tls.ClientHelloInfo) (*tls.Config, error) { return withProtocol(config()), nil },
	}, settings(maxStreams))
	if err != nil {
		return err
	}
	s.running.Go(func() {
		for conn, err := l.Accept(s.ctx); err == nil; conn, err = l.Accept(s.ctx) {
			s.running.Go(func() { s.serve(conn) })
		}
	})
	return nil
}

// serve accepts the streams of a connection until it has none left, as after a failed
// authentication.
func (s *socket) serve(conn *quicgo.Conn) {
	defer hangUp(conn)
	var open atomic.Int32
	for {
		ctx, cancel := context.WithTimeout(s.ctx, idleTimeout)
		accepted, err := conn.AcceptStream(ctx)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) && open.Load() > 0 {
			continue
		} else if err != nil {
			return
		}
		open.Add(1)
		select {
		case s.accepted <- &stream{Stream: accepted, conn: conn, release: func() { open.Add(-1) }}:
		case <-s.ctx.Done():
			return
		}
	}
}

func (s *socket) Accept() (net.Conn, error) {
	select {
	case c := <-s.accepted:
		return c, nil
	case <-s.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (s *socket) Addr() net.Addr { return s.transport.Conn.LocalAddr() }

func (s *socket) Close() error {
	s.cancel()
	s.pool.close()
	s.running.Wait()
	return errors.Join(s.transport.Close(), s.transport.Conn.Close())
}

func hangUp(conn *quicgo.Conn) { _ = conn.CloseWithError(0, "") }
