//go:build full || acceptance

package postgres

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store/driver"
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

func TestALeaseIsRenewedAfterTheServerHasClosedIdleSessions(t *testing.T) {
	t.Parallel()
	a := newTenant(t, pgtest.New(t))
	s := opened(t, Config{URL: a.url})
	held, err := s.Acquire(t.Context(), "lease", "ann", time.Minute)
	must(t, err)
	time.Sleep(2500 * time.Millisecond)
	a.exec(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'NAME'`)
	a.await(0)
	_, err = s.Renew(t.Context(), "lease", "ann", held.Token, time.Minute)
	must(t, err)
}

// Logical replication copies the rows of the tables, and leaves the sequences as a new schema has them.
func TestSequencesBehindTheirTablesAreRefused(t *testing.T) {
	t.Parallel()
	server := pgtest.New(t)
	for _, due := range []int64{0, 1} {
		c, ring := Config{URL: server.URL(), Schema: fmt.Sprint("Ann's copy ", schemas.Add(1))}, driver.TypeID{Cluster: "shop", Type: "cart"}
		send := func(r driver.TypeID, text string) {
			m := driver.Message{Type: r.Type, Entity: "ann", Position: driver.Position{Due: due}, Data: []byte(text)}
			must(t, opened(t, c).Enqueue(t.Context(), driver.MessageBatch{TypeID: r, Writer: text, Number: 1, Limit: driver.Backlog{Messages: 9, Bytes: 999}, Messages: []driver.Message{m}}))
		}
		send(driver.TypeID{Cluster: "bank", Type: "cart"}, "0")
		send(ring, "1")
		send(ring, "2")
		exec := func(sql string) {
			_, err := session(t, c).Exec(t.Context(), sql)
			must(t, err)
		}
		exec(`ALTER SEQUENCE inbox_messages_id_seq RESTART 3; ALTER SEQUENCE migrations_id_seq RESTART`)
		s, err := Open(t.Context(), c)
		if err == nil {
			must(t, s.Close())
			t.Fatal("the store has opened with sequences that are behind")
		}
		if err := Migrate(t.Context(), c); err == nil {
			t.Error("Migrate has accepted sequences that are behind")
		}
		statements := regexp.MustCompile(`SELECT setval.*;`).FindString(err.Error())
		if !strings.Contains(statements, "inbox_messages_id_seq") {
			t.Fatalf("got %v, want the statements that advance the sequences", err)
		}
		exec(statements)
		send(ring, "3")
		exec(`ALTER SEQUENCE inbox_messages_id_seq RESTART 5`) // it is not behind, although it counts as unused
		pages, err := opened(t, c).Receive(t.Context(), ring, []string{"ann"}, 2)
		must(t, err)
		var order []byte
		for _, m := range pages[0].Messages {
			order = append(order, m.Data...)
		}
		if string(order) != "123" {
			t.Errorf("the messages arrive as %s, want 123", order)
		}
	}
}
