package service

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// A server puts a real PostgreSQL on the virtual clock. The nodes use the real store, whose transactions are one
// round trip each. One real session executes them in turn while the clock stands still. Each then takes its measured
// CPU time on one of the virtual cores, a round trip, and a flush if it has written. No lock is ever contended,
// and the session's caches are always warm, which flatters the product.
type server struct {
	*meter
	cores chan struct{}
	delay *atomic.Pointer[func(sql string) time.Duration]

	mu         sync.Mutex
	session    net.Conn
	replies    *bufio.Reader
	parameters map[string]string
	schedstat  *os.File
	used       time.Duration
	clock      time.Time
}

const (
	roundTrip = 500 * time.Microsecond
	flush     = time.Millisecond
)

// onPostgres gives f a cluster whose nodes share a server.
func onPostgres(t *testing.T, sh shape, f func(t *testing.T, w *cluster)) {
	pg := postgrestest.New(t)
	must(t, postgres.Migrate(bg, postgres.Config{URL: pg.URL()}))
	conn, err := pgconn.Connect(bg, pg.URL())
	must(t, err)
	must(t, errorOf(conn.Exec(bg, `CREATE OR REPLACE FUNCTION troupe.clock() RETURNS timestamptz LANGUAGE sql AS $$SELECT current_setting('virtual.now')::timestamptz$$`).ReadAll()))
	raw, err := conn.Hijack()
	must(t, err)
	defer raw.Conn.Close()
	s := &server{session: raw.Conn, replies: bufio.NewReaderSize(raw.Conn, 1<<16), parameters: raw.ParameterStatuses}
	s.schedstat, err = os.Open(fmt.Sprintf("/proc/%d/schedstat", raw.PID))
	must(t, err)
	defer s.schedstat.Close()
	settings, err := pgxpool.ParseConfig(pg.URL())
	must(t, err)
	settings.ConnConfig.DialFunc = func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go s.serve(far)
		return near, nil
	}
	template, err := pgxpool.NewWithConfig(bg, settings)
	must(t, err)
	defer template.Close()
	now := time.Now()
	run(t, sh, func(t *testing.T, w *cluster) {
		time.Sleep(time.Until(now.Round(0)))
		s.meter, s.delay, s.cores = &w.meter, &w.delay, make(chan struct{}, *cores)
		w.connect = func() (store.Store, error) {
			return postgres.Open(bg, postgres.Config{Pool: template, NoMigrate: true, MaxConns: *conns})
		}
		f(t, w)
	})
}

func (s *server) serve(conn net.Conn) {
	defer conn.Close()
	client := pgproto3.NewBackend(conn, conn)
	first, _ := client.ReceiveStartupMessage()
	if _, ok := first.(*pgproto3.StartupMessage); !ok {
		return
	}
	time.Sleep(3 * roundTrip)
	s.add("connects", 1)
	client.Send(new(pgproto3.AuthenticationOk))
	for name, value := range s.parameters {
		client.Send(&pgproto3.ParameterStatus{Name: name, Value: value})
	}
	client.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
	var next request
	for err := client.Flush(); err == nil; {
		message, _ := client.Receive()
		switch m := message.(type) {
		case *pgproto3.Parse, *pgproto3.Bind, *pgproto3.Execute, *pgproto3.Close:
			next.add(m)
		case *pgproto3.Query, *pgproto3.Sync:
			next.add(m)
			_, err = conn.Write(s.query(next))
			next = request{}
		case nil, *pgproto3.Terminate:
			return
		default:
			panic(fmt.Sprintf("this server knows only portals and queries, and no %T", m))
		}
	}
}

// A request has the messages of one transaction.
type request struct {
	messages []byte
	text     []byte // its statements, and the parameters that are text
}

func (r *request) add(message pgproto3.FrontendMessage) {
	r.messages, _ = message.Encode(r.messages) // it was decoded from this form
	switch m := message.(type) {
	case *pgproto3.Parse:
		r.text = append(r.text, m.Query...)
	case *pgproto3.Query:
		r.text = append(r.text, m.String...)
	case *pgproto3.Bind:
		for i, value := range m.Parameters {
			if m.ParameterFormatCodes[i] == pgproto3.TextFormat {
				r.text = append(r.text, value...)
			}
		}
	}
	r.text = append(r.text, '\n')
}

var subject = regexp.MustCompile(`(?:FROM|INTO|UPDATE|SELECT) (?:"troupe"\.)?((?:journal|inbox|projection|shards|state|runners|leases|rings|clusters)\w*)`)

func (s *server) query(r request) []byte {
	sql := string(r.text)
	s.cores <- struct{}{}
	s.mu.Lock()
	if time.Since(s.clock) > 20*time.Millisecond {
		s.clock = time.Now()
		var set request
		set.add(&pgproto3.Query{String: fmt.Sprintf("SET virtual.now = '%s'", s.clock.Format(time.RFC3339Nano))})
		s.exchange(set)
		s.spent()
	}
	reply, statements := s.exchange(r)
	cost := min(s.spent(), 50*time.Millisecond)
	s.mu.Unlock()
	delay := s.delay.Load()
	if delay != nil {
		cost = 500 * time.Microsecond // tests with modelled delays must not depend on this machine's speed
	}
	time.Sleep(cost)
	<-s.cores
	name, wait := "other", roundTrip
	if m := subject.FindStringSubmatch(sql[:min(len(sql), 1500)]); m != nil {
		name = m[1]
	}
	if calls := strings.Count(sql, "journal_apply"); calls > 0 {
		name = "commit"
		s.add("calls to commit", calls)
	}
	if name == "commit" || strings.Contains(sql, "INSERT") || strings.Contains(sql, "UPDATE") {
		wait += flush
	}
	s.add("requests "+name, 1)
	s.add("µs "+name, int(cost/time.Microsecond))
	s.add("statements", statements)
	if delay != nil {
		wait += (*delay)(sql)
	}
	time.Sleep(wait)
	return reply
}

// spent returns the session's CPU time since the last call.
func (s *server) spent() (d time.Duration) {
	var text [64]byte
	if n, err := s.schedstat.ReadAt(text[:], 0); n == 0 {
		panic(err)
	}
	for _, digit := range text[:bytes.IndexByte(text[:], ' ')] {
		d = 10*d + time.Duration(digit-'0')
	}
	d, s.used = d-s.used, d
	return d
}

func (s *server) exchange(r request) (reply []byte, statements int) {
	if _, err := s.session.Write(r.messages); err != nil {
		panic(err)
	}
	for {
		head, err := s.replies.Peek(5)
		if err != nil {
			panic(err)
		}
		kind, at := head[0], len(reply)
		reply = append(reply, make([]byte, 1+binary.BigEndian.Uint32(head[1:]))...)
		if _, err := io.ReadFull(s.replies, reply[at:]); err != nil {
			panic(err)
		}
		switch kind {
		case 'C':
			statements++
		case 'Z':
			return reply, statements
		}
	}
}
