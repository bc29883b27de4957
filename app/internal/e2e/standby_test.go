//go:build (full || acceptance) && unix

package e2e

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
	"github.com/troupe-go/troupe/workflow"
)

// A ledger holds the names of the entries that it was given.
type ledger struct{ Entries []string }

var (
	ledgers = entity.EventSourced("ledger", func(l *ledger, e any) { l.Entries = append(l.Entries, e.(string)) }, entity.Event[string]("entered"))
	enter   = entity.Method(ledgers, "enter", func(l *ledger, c entity.Ctx, name string) (int, error) {
		c.Emit(name)
		return len(l.Entries), nil
	})
	entries = entity.View(ledgers, "entries", func(l *ledger, _ entity.None) ([]string, error) { return l.Entries, nil })
	posting = workflow.New("posting", func(w workflow.Ctx, id string) (int, error) {
		return workflow.Call(w, "enter", enter, id, w.ID())
	})
)

// A bookkeeper is a node with the ledgers, the workflow, and a projection into the table entries.
type bookkeeper struct {
	*app.Node
	ledgers  *entity.Client[ledger]
	postings *workflow.Runs[string, int]
}

func (b *bookkeeper) start(_ context.Context, n *app.Node) (_ http.Handler, err error) {
	b.Node, n.Sharding.Shards = n, 4
	db, err := n.SQL()
	if err == nil {
		b.ledgers, err = ledgers.Join(n.Node, n.Sharding)
	}
	if err == nil {
		b.postings, err = posting.Join(n.Node, n.Sharding)
	}
	if err == nil {
		_, err = projection.Join(n.Node, b.ledgers, projection.Config{Name: "entries", Workers: 2, Handler: projection.ExactlyOnce(db, insertEntries, nil)})
	}
	if err != nil {
		return nil, err
	}
	api := gateway.New(gateway.AllowAll)
	gateway.Post(api, "/ledgers/{id}", b.ledgers, enter)
	return api, nil
}

func insertEntries(ctx context.Context, tx *sql.Tx, events []projection.Event) error {
	for _, e := range events {
		if _, err := tx.ExecContext(ctx, `INSERT INTO entries VALUES ($1)`, e.Value); err != nil {
			return err
		}
	}
	return nil
}

func runBookkeeper(t *testing.T, databaseURL string) *bookkeeper {
	database, err := app.ParseDatabase(databaseURL)
	check(t, err)
	config := app.Config{Database: database, Node: troupe.Config{Listen: "127.0.0.1:0", Log: slog.New(slog.DiscardHandler), NoFastFailover: true}}
	b, started, ended := new(bookkeeper), make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- app.Run(t.Context(), config, func(ctx context.Context, n *app.Node) (http.Handler, error) {
			defer close(started)
			return b.start(ctx, n)
		})
	}()
	select {
	case <-started:
	case err := <-ended:
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Kill(); <-ended })
	check(t, b.WhenUp(t.Context()))
	return b
}

// submissions are the ways to make an entry. Each returns nil as an acknowledgement, and can be repeated.
var submissions = map[string]func(ctx context.Context, b *bookkeeper, id, name string) error{
	"call": func(ctx context.Context, b *bookkeeper, id, name string) error {
		_, err := enter(entity.WithKey(ctx, name), b.ledgers, id, name)
		return err
	},
	"message": func(ctx context.Context, b *bookkeeper, id, name string) error {
		return enter.SendDurable(entity.WithKey(ctx, name), b.ledgers, id, name)
	},
	"workflow": func(ctx context.Context, b *bookkeeper, id, name string) error {
		return b.postings.Start(ctx, name, id)
	},
	"http": func(ctx context.Context, b *bookkeeper, id, name string) error {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, b.URL+"/ledgers/"+id, strings.NewReader(`"`+name+`"`))
		if err != nil {
			return err
		}
		r.Header = http.Header{"Prefer": {"respond-async"}, "Idempotency-Key": {name}}
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			return err
		}
		if err := response.Body.Close(); err != nil || response.StatusCode == http.StatusAccepted {
			return err
		}
		return fmt.Errorf("status %s", response.Status)
	},
}

// A load makes entries in every way, each until it is acknowledged.
type load struct {
	stopping atomic.Bool
	running  sync.WaitGroup

	mu           sync.Mutex
	acknowledged map[string][]string // by submission, which is also the ledger's ID
}

func startLoad(t *testing.T, nodes []*bookkeeper) *load {
	l := &load{acknowledged: map[string][]string{}}
	t.Cleanup(l.running.Wait)
	for way, submit := range submissions {
		l.running.Go(func() {
			for n, try := 0, 0; t.Context().Err() == nil; try++ {
				name := fmt.Sprint(way, n)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				err := submit(ctx, nodes[try%len(nodes)], way, name)
				cancel()
				time.Sleep(20 * time.Millisecond)
				if err != nil {
					continue
				}
				l.mu.Lock()
				l.acknowledged[way] = append(l.acknowledged[way], name)
				l.mu.Unlock()
				n++
				if l.stopping.Load() {
					return
				}
			}
		})
	}
	return l
}

func (l *load) count(way string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acknowledged[way])
}

func (l *load) awaitProgress(t *testing.T) {
	t.Helper()
	for way := range submissions {
		before := l.count(way)
		until(t, "acknowledgements of "+way, func() bool { return l.count(way) >= before+3 })
	}
}

func until(t *testing.T, what string, done func() bool) {
	t.Helper()
	for began := time.Now(); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > 2*time.Minute {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func connectTo(t *testing.T, s *postgrestest.Server) (exec func(string), db *sql.DB) {
	db, err := sql.Open("pgx", s.URL())
	check(t, err)
	t.Cleanup(func() { check(t, db.Close()) })
	return func(statement string) {
		t.Helper()
		_, err := db.ExecContext(t.Context(), statement)
		check(t, err)
	}, db
}

func socketDir(t *testing.T, s *postgrestest.Server) string {
	u, err := url.Parse(s.URL())
	check(t, err)
	return u.Query().Get("host")
}

// wantStandbyNamed checks that /why has the missing standby first, and nothing else about the database.
func wantStandbyNamed(t *testing.T, n *troupe.Node) {
	t.Helper()
	var waits []troupe.Wait
	until(t, "/why to name the standby", func() bool {
		waits = extension.Open(manage.Options{}).Waits(n)
		return len(waits) > 0 && strings.Contains(waits[0].Why, "'walreceiver'; no standby is connected")
	})
	for _, w := range waits[1:] {
		if w.What == "store" || w.What == "commit" || strings.Contains(w.Why, "postgres:") {
			t.Errorf("/why repeats the cause: %v", w)
		}
	}
}

func TestAcknowledgementsSurviveAFailover(t *testing.T) {
	t.Parallel()
	primary := pgtest.New(t)
	onPrimary, _ := connectTo(t, primary)
	onPrimary(`CREATE TABLE entries (name text)`)
	standby := primary.Standby(t)
	onStandby, survivor := connectTo(t, standby)
	for _, exec := range []func(string){onPrimary, onStandby} {
		exec(`ALTER SYSTEM SET synchronous_standby_names = 'walreceiver'`)
		exec(`SELECT pg_reload_conf()`)
	}
	both := "postgres:///postgres?user=postgres&port=5432&host=" + socketDir(t, standby) + "," + socketDir(t, primary)
	nodes := []*bookkeeper{runBookkeeper(t, both), runBookkeeper(t, both)}
	l := startLoad(t, nodes)

	// loseStandby ends the waits for the standby in both ways, which makes their commits visible.
	loseStandby := func() {
		l.awaitProgress(t)
		check(t, syscall.Kill(standby.PID(), syscall.SIGQUIT))
		for _, n := range nodes {
			wantStandbyNamed(t, n.Node.Node)
		}
		until(t, "an entity's /why to name the standby, once", func() bool {
			why, err := io.ReadAll(request(t, http.MethodGet, nodes[0].ManageURL+"/why?type=ledger&id=call", ""))
			check(t, err)
			return strings.Count(string(why), "commits and durable messages wait: a synchronous standby") == 1 && !strings.Contains(string(why), "goroutine dump")
		})
		before := map[string]int{}
		for way := range submissions {
			before[way] = l.count(way)
		}
		for i := range 40 {
			onPrimary(`SELECT ` + []string{"pg_cancel_backend", "pg_terminate_backend"}[i%2] + `(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'`)
			time.Sleep(75 * time.Millisecond)
		}
		for way, n := range before {
			if got := l.count(way); got > n+1 { // one may have been on its way back
				t.Errorf("%d entries by %s were acknowledged without the standby", got-n, way)
			}
		}
	}
	loseStandby()
	check(t, standby.Restart()) // it rejoins
	loseStandby()
	check(t, primary.Close())
	check(t, standby.Restart())
	until(t, "the promotion", func() bool { // a query may be cancelled while the standby replays
		var promoted bool
		err := survivor.QueryRowContext(t.Context(), `SELECT CASE WHEN pg_is_in_recovery() THEN NOT pg_promote(false) ELSE true END`).Scan(&promoted)
		return err == nil && promoted
	})
	standby.Standby(t) // takes the place of the old primary
	l.awaitProgress(t)
	l.stopping.Store(true)
	l.running.Wait()

	var want []string
	for way, names := range l.acknowledged {
		want = append(want, names...)
		var got []string
		until(t, "the entries by "+way, func() bool {
			var err error
			got, err = entries(t.Context(), nodes[0].ledgers, way, entity.None{})
			return err == nil && len(got) >= len(names)
		})
		wantSame(t, "ledger "+way, got, names)
	}
	var projected string
	until(t, "the projection", func() bool {
		check(t, survivor.QueryRowContext(t.Context(), `SELECT coalesce(string_agg(name, ' '), '') FROM entries`).Scan(&projected))
		return len(strings.Fields(projected)) >= len(want)
	})
	wantSame(t, "the read model", strings.Fields(projected), want)
	for _, n := range nodes {
		if why := n.Why().String(); strings.Contains(why, "rewound") {
			t.Errorf("a node has relied on a commit that was lost: %s", why)
		}
	}
}

func wantSame(t *testing.T, what string, got, want []string) {
	t.Helper()
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Errorf("%s has %v, want each of %v once", what, got, want)
	}
}
