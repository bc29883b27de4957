//go:build full || acceptance

package postgres

import (
	"context"
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// A haltingConn calls halt before the last byte of each message, and after that byte.
type haltingConn struct {
	net.Conn
	armed atomic.Bool // the connection is established
	halt  func()
}

func (c *haltingConn) Write(b []byte) (sent int, err error) {
	for _, end := range c.haltsIn(b) {
		n, err := c.Conn.Write(b[sent:end])
		if sent += n; err != nil {
			return sent, err
		}
		if c.armed.Load() && b[0] != 'X' { // Terminate is sent from the pool's goroutines
			c.halt()
		}
	}
	return sent, nil
}

func (c *haltingConn) haltsIn(b []byte) (ends []int) {
	if !c.armed.Load() {
		return []int{len(b)}
	}
	ends = []int{min(3, len(b)-1)} // within the first header
	for end := 0; end < len(b); {
		end += 1 + int(binary.BigEndian.Uint32(b[end+1:]))
		ends = append(ends, end-1, end)
	}
	return ends
}

// Wherever a client falls silent, in Open or in any change, the server ends up waiting for it
// with no lock held on anything but its own virtual transaction ID, which every transaction has from its first message.
func TestDWN03SilentClientHoldsNoLock(t *testing.T) {
	c, ctx := fresh(t), t.Context()
	observer, halts := session(t, c), 0
	var mu sync.Mutex // guards observer and halts, because the relay purges its table in the background
	halt := func() {
		mu.Lock()
		defer mu.Unlock()
		halts++
		eventually(t, "the silent client's locks to be released", func() bool {
			return scalar[bool](t, observer, `
SELECT NOT EXISTS (SELECT FROM pg_stat_activity WHERE application_name = 'silent'
	AND (wait_event IS DISTINCT FROM 'ClientRead' OR pid IN (SELECT pid FROM pg_locks WHERE locktype <> 'virtualxid')))`)
		})
	}
	config, err := pgxpool.ParseConfig(c.URL + "&application_name=silent")
	must(t, err)
	config.ConnConfig.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return &haltingConn{Conn: conn, halt: halt}, err
	}
	config.AfterConnect = func(_ context.Context, conn *pgx.Conn) error {
		conn.PgConn().Conn().(*haltingConn).armed.Store(true)
		return nil
	}
	app, err := pgxpool.NewWithConfig(ctx, config)
	must(t, err)
	defer app.Close()
	s := opened(t, Config{Pool: app, Schema: c.Schema})
	defer s.Close() // ends the background work while the observer's context is still valid
	calls := controlCalls(s)
	for _, call := range calls {
		must(t, call(ctx))
	}
	must(t, errOf(s.Put(ctx, owner, "k", 0, make([]byte, 100_000))))
	must(t, s.Claim(ctx, owner))
	must(t, errOf(s.Put(ctx, owner, "k", 1, nil)))
	must(t, errOf(s.Delete(ctx, owner, "k", 2)))
	for name, call := range secretCalls(t.Context(), s) {
		if name != "put" { // the key's revision is no longer the first
			must(t, call())
			must(t, call())
		}
	}
	mu.Lock()
	defer mu.Unlock()
	if halts < 3*len(calls) {
		t.Errorf("the client halted only %d times", halts)
	}
}
