package cql

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

const (
	probePause   = 250 * time.Millisecond
	probeTimeout = time.Second
)

// A Watchdog closes the connections to a server that stops answering while another still answers.
// The driver would keep sending requests there, and each would wait for its full timeout. Closing
// fails them at once, and the driver uses the server again only after a new handshake.
type Watchdog struct {
	dialer     gocql.Dialer
	hostDialer gocql.HostDialer

	mu    sync.Mutex
	conns map[*watchedConn]struct{}
}

type watchedConn struct {
	net.Conn
	address  string
	watchdog *Watchdog
}

// NewWatchdog makes c dial through a watchdog.
func NewWatchdog(c *gocql.ClusterConfig) *Watchdog {
	w := &Watchdog{dialer: c.Dialer, hostDialer: c.HostDialer, conns: map[*watchedConn]struct{}{}}
	if w.dialer == nil {
		w.dialer = &net.Dialer{Timeout: c.ConnectTimeout, KeepAlive: max(c.SocketKeepalive, 0)}
	}
	if c.Dialer = w; c.HostDialer != nil {
		c.HostDialer = w
	}
	return w
}

// DialContext implements gocql.Dialer.
func (w *Watchdog) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := w.dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return w.add(conn, address), nil
}

// DialHost implements gocql.HostDialer.
func (w *Watchdog) DialHost(ctx context.Context, host *gocql.HostInfo) (*gocql.DialedHost, error) {
	dialed, err := w.hostDialer.DialHost(ctx, host)
	if err == nil {
		dialed.Conn = w.add(dialed.Conn, host.ConnectAddressAndPort())
	}
	return dialed, err
}

func (w *Watchdog) add(conn net.Conn, address string) net.Conn {
	c := &watchedConn{conn, address, w}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.conns[c] = struct{}{}
	return c
}

func (c *watchedConn) Close() error {
	c.watchdog.mu.Lock()
	delete(c.watchdog.conns, c)
	c.watchdog.mu.Unlock()
	return c.Conn.Close()
}

// Run probes all servers until ctx ends. Its query involves no other replica, so only that server's
// own silence fails it.
func (w *Watchdog) Run(ctx context.Context, s *gocql.Session) {
	for ; ctx.Err() == nil; wake.Sleep(ctx, probePause) {
		hosts := s.GetHosts()
		if len(hosts) < 2 {
			continue
		}
		results := Each(len(hosts), func(i int) error {
			ctx, cancel := context.WithTimeout(ctx, probeTimeout)
			defer cancel()
			return s.Query(`SELECT key FROM system.local WHERE key = 'local'`).
				Consistency(gocql.One).SetHostID(hosts[i].HostID()).ExecContext(ctx)
		})
		for i, err := range results {
			if errors.Is(err, context.DeadlineExceeded) && slices.Contains(results, nil) {
				w.disconnect(hosts[i].ConnectAddressAndPort())
			}
		}
	}
}

func (w *Watchdog) disconnect(address string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range w.conns {
		if c.address == address {
			delete(w.conns, c)
			go c.Conn.Close() // TLS may wait for a few seconds to send its alert
		}
	}
}
