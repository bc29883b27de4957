//go:build full || acceptance

package postgres

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
)

// proxyWithOwnIDs returns the URL of a proxy that gives each client its own session, but invents its process ID.
func proxyWithOwnIDs(t *testing.T, url string) string {
	server, err := pgconn.ParseConfig(url)
	must(t, err)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	network, address := pgconn.NetworkAddress(server.Host, server.Port)
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			backend, err := new(net.Dialer).DialContext(t.Context(), network, address)
			if err != nil {
				_ = client.Close()
				return
			}
			go func() {
				_, _ = io.Copy(backend, client)
				_ = backend.Close()
			}()
			go replaceProcessID(client, backend)
		}
	}()
	return fmt.Sprintf("postgres://%s@%s/%s?sslmode=disable", server.User, listener.Addr(), server.Database)
}

func replaceProcessID(client net.Conn, backend io.Reader) {
	defer func() { _ = client.Close() }()
	for {
		header := make([]byte, 5)
		if _, err := io.ReadFull(backend, header); err != nil {
			return
		}
		body := make([]byte, binary.BigEndian.Uint32(header[1:])-4)
		_, _ = io.ReadFull(backend, body) // the next header fails too
		if header[0] == 'K' {
			body[0] ^= 0x40
		}
		_, _ = client.Write(header)
		_, _ = client.Write(body)
	}
}

func TestAProxyIsNotTakenForAPooler(t *testing.T) {
	t.Parallel()
	server := pgtest.New(t)
	pooler := server.PgBouncer(t, "transaction")
	for url, direct := range map[string]bool{proxyWithOwnIDs(t, server.URL()): true, pooler: false, proxyWithOwnIDs(t, pooler): false} {
		s := opened(t, Config{URL: url})
		share, err := (&grower{control: s.control}).usedShare(t.Context())
		must(t, err)
		db, err := openSQL(url + "&troupe.schema=billing")
		must(t, err)
		var path string
		must(t, db.QueryRowContext(t.Context(), `SHOW search_path`).Scan(&path))
		must(t, db.Close())
		if grows := share < 1; grows != direct || strings.Contains(path, "billing") != direct {
			t.Errorf("direct: %t; the pool grows: %t, and the path is %s", direct, grows, path)
		}
	}
}

func TestIdleConnectionsMakeRoomForADeployment(t *testing.T) {
	t.Parallel()
	a := newTenant(t, pgtest.New(t))
	a.exec(`ALTER ROLE NAME CONNECTION LIMIT 20`)
	for range 2 {
		s := opened(t, Config{URL: a.url, MaxConns: defaultConns})
		db, err := openSQL(a.url)
		must(t, err)
		t.Cleanup(func() { _ = db.Close() })
		stop := keepBusy(t, s, defaultConns)
		var queries sync.WaitGroup
		for range 3 {
			queries.Go(func() {
				if _, err := db.ExecContext(t.Context(), `SELECT pg_sleep(1)`); err != nil {
					t.Error(err)
				}
			})
		}
		queries.Wait()
		noneFailed(t, stop)
		keepBusy(t, s, 1)
	}
	for began := time.Now(); a.conns() > 8; time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatalf("two nodes with little work keep %d connections", a.conns())
		}
	}
	for range 2 {
		opened(t, Config{URL: a.url})
	}
}
