package e2e

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/outbox"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func appendText(s *string, c entity.Ctx, text string) (int, error) {
	caller, _ := entity.Caller[user](c)
	if text == "poison" {
		return 0, errRefused
	}
	*s += strings.TrimSpace(text) + string(caller)
	return 0, nil
}

var (
	texts = entity.Stored[string]("text", entity.Codec(sealed{}))
	add   = entity.Method(texts, "add", appendText)
	read  = entity.View(texts, "read", func(s *string, _ int) (string, error) { return *s, nil })
)

func (d *database) commit(f func(*sql.Tx)) {
	tx := must(d.Begin())
	f(tx)
	check(tx.Commit())
}

func (d *database) send(id string, all ...string) {
	d.commit(func(tx *sql.Tx) {
		for _, text := range all {
			check(outbox.Send(context.Background(), tx, add, id, text))
		}
	})
}

type relayer struct {
	*outbox.Relay
	texts *entity.Client[string]
}

func (r relayer) text(id string) string { return must(read(context.Background(), r.texts, id, 0)) }

func relayIn(s *entity.Sandbox, db *database) relayer {
	return relayer{must(outbox.Join(context.Background(), s, db.faulty)), must(texts.In(s))}
}

func relayCluster(t *testing.T, size int, db *database, s store.Store) *troupetest.Cluster[relayer] {
	return troupetest.New(t, size, func(n *troupe.Node) (relayer, error) {
		return relayer{must(outbox.Join(t.Context(), n, db.faulty)), must(texts.Join(n, entity.Sharding{Shards: 3}))}, nil
	}, withStore(s))
}

func greeter(runs *atomic.Int32) *workflow.Workflow[string, string] {
	return workflow.New("greet", func(w workflow.Ctx, input string) (string, error) {
		runs.Add(1)
		caller, _ := entity.Caller[user](w)
		return input + string(caller), nil
	}, workflow.Codec(sealed{}))
}

func TestOnlyACommitSendsAndStarts(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		s, w := newSandbox(t), greeter(new(atomic.Int32))
		r, runs, ctx := relayIn(s, db), must(w.In(s)), must(entity.WithCaller(t.Context(), user(" of ada")))
		const odd = "'); --\x00\xff"
		for id, end := range map[string]func(*sql.Tx) error{"undone": (*sql.Tx).Rollback, odd: (*sql.Tx).Commit} {
			tx := must(db.Begin())
			check(outbox.Start(ctx, tx, w, id, "secret"))
			check(outbox.Send(ctx, tx, add, id, "secret"))
			check(outbox.Send(t.Context(), tx, add, id, "!"))
			check(end(tx))
		}
		db.isSealed(t, `SELECT argument FROM troupe_outbox WHERE method = 'start'`)
		db.isSealed(t, `SELECT argument FROM troupe_outbox WHERE method = 'add' ORDER BY id`)
		time.Sleep(99 * time.Millisecond)
		equal(t, "rows", db.count("troupe_outbox"), 0)
		equal(t, "texts", r.text(odd)+r.text("undone"), "secret of ada!")
		equal(t, "result", must(runs.Result(ctx, odd)), "secret of ada")
		_, err := runs.Status(ctx, "undone")
		contains(t, err, workflow.ErrNotFound.Error())
	})
}

func TestRowsThatOutliveKeysAndRunsAreNotSentAgain(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		var started atomic.Int32
		s, w := newSandbox(t), greeter(&started)
		r, runs := relayIn(s, db), must(w.In(s))
		db.loseFrom(`DELETE FROM troupe_outbox WHERE token IN ($1, $2)`)
		db.send("a", "1")
		db.commit(func(tx *sql.Tx) { check(outbox.Start(t.Context(), tx, w, "a", "old")) })
		time.Sleep(weeks)
		equal(t, "rows in the outage", db.count("troupe_outbox"), 2)
		_, err := runs.Status(t.Context(), "a")
		contains(t, err, workflow.ErrNotFound.Error())
		s.Restart()
		db.send("a", "2")
		db.commit(func(tx *sql.Tx) { check(outbox.Start(t.Context(), tx, w, "a", "new")) })
		db.heal()
		check(r.Flush(t.Context()))
		equal(t, "result", must(runs.Result(t.Context(), "a")), "new")
		time.Sleep(time.Second)
		equal(t, "text", r.text("a"), "12")
		equal(t, "runs", started.Load(), 2)
		equal(t, "rows and dead letters", db.count("troupe_outbox")+len(s.DeadLetters()), 0)
	})
}

func TestOrderHoldsAcrossBatches(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		r := relayIn(newSandbox(t), db)
		var all []string
		for i := range 300 {
			all = append(all, fmt.Sprint(i, ","))
		}
		large := strings.Repeat(" ", 900<<10)
		db.send("a", all...)
		db.send("a", "x"+large, "y"+large, "z"+large, ".")
		time.Sleep(time.Second)
		equal(t, "text", r.text("a"), strings.Join(all, "")+"xyz.")
	})
}

func TestOpenTransactionDelaysNothingAndIsNotSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, s := open(t, true), entity.NewStrictSandbox()
		relayIn(s, db)
		s.Close()
		tx := must(db.Begin())
		check(outbox.Send(t.Context(), tx, add, "a", "late"))
		r := relayIn(newSandbox(t), db) // a node can start meanwhile
		db.send("a", "early,")
		time.Sleep(99 * time.Millisecond)
		equal(t, "before its commit", r.text("a"), "early,")
		time.Sleep(time.Hour)
		equal(t, "an hour later", r.text("a"), "early,")
		check(tx.Commit())
		time.Sleep(99 * time.Millisecond)
		equal(t, "after its commit", r.text("a"), "early,late")
	})
}

func TestRelayingNodesCrashAtEachPoint(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		c, want := relayCluster(t, 3, db, store.NewMemory()), ""
		for _, point := range []string{"WITH", "DELETE"} {
			db.inject(func(at string) error {
				if strings.HasPrefix(at, point) {
					return errDown
				}
				return nil
			})
			db.send("a", point, "1")
			time.Sleep(3 * time.Second)
			owner := -1
			for i := range c.Size() {
				if strings.Contains(c.Node(i).Why().String(), errDown.Error()) {
					equal(t, "another relaying node", owner, -1)
					owner = i
				}
			}
			c.Kill(owner)
			db.send("a", "2")
			db.heal()
			check(c.Restart(owner))
			flushed := make(chan error)
			for i := range c.Size() {
				go func() { flushed <- c.App(i).Flush(t.Context()) }()
			}
			check(errors.Join(<-flushed, <-flushed, <-flushed))
			time.Sleep(10 * time.Second)
			want += point + "12"
			equal(t, "text", c.App(0).text("a"), want)
			equal(t, "rows", db.count("troupe_outbox"), 0)
		}
	})
}

func TestRelaySurvivesCommitsWithAnUnknownOutcome(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		faulty := storetest.NewFaulty(store.NewMemory())
		r := relayCluster(t, 1, db, faulty).App(0)
		for i, fault := range []storetest.Fault{storetest.None, storetest.LoseRequest, storetest.LoseAnswer} {
			faulty.Set(fault)
			db.send("a", fmt.Sprint(i))
			for range 3 { // these reach the relay while its commit is in doubt
				go func() { _ = r.Flush(t.Context()) }()
			}
			time.Sleep(time.Second)
			if fault != storetest.None {
				equal(t, "rows while the commit is in doubt", db.count("troupe_outbox"), 1)
			}
			faulty.Set(storetest.None)
			time.Sleep(5 * time.Second)
		}
		equal(t, "text", r.text("a"), "012")
	})
}

func TestBadRowsDelayOnlyTheirEntity(t *testing.T) {
	tier.Need(t, tier.Full)
	onBoth(t, func(t *testing.T, db *database) {
		c := relayCluster(t, 1, db, store.NewMemory())
		r, later := c.App(0), entity.Stored[string]("later")
		addLater := entity.Method(later, "add", appendText)
		readLater := entity.View(later, "read", func(s *string, _ int) (string, error) { return *s, nil })
		db.commit(func(tx *sql.Tx) {
			const bad = `INSERT INTO troupe_outbox (token, type, entity, method, argument, caller) VALUES ($1, $2, $3, 'add', $4, $5)`
			must(tx.Exec(bad, "no type", "", []byte("a"), nil, nil))
			must(tx.Exec(bad, "large argument", "text", []byte("held"), make([]byte, 1<<20), nil))
			must(tx.Exec(bad, "large caller", "text", []byte("b"), nil, make([]byte, 1<<20)))
			must(tx.Exec(bad, "undecodable", "text", []byte("c"), []byte{0xff}, nil))
			check(outbox.Send(t.Context(), tx, addLater, "a", "kept"))
		})
		db.send("held", strings.Split(strings.Repeat("x", 260), "")...)
		db.send("a", "1", "poison", "2")
		time.Sleep(2 * time.Second)
		equal(t, "texts", r.text("a")+r.text("held"), "12")
		contains(t, c.Node(0).Why(), "held rows of troupe_outbox: 3")
		dead := must(c.Node(0).Store().CountDeadLetters(t.Context(), c.Node(0).Name()))
		equal(t, "dead letters", dead["text"], 1)

		must(db.Exec(`DELETE FROM troupe_outbox WHERE error IS NOT NULL`))
		client := must(later.Join(c.Node(0)))
		time.Sleep(5 * time.Second)
		equal(t, "messages behind the row", len(r.text("held")), 260)
		equal(t, "message of a new type", must(readLater(t.Context(), client, "a", 0)), "kept")
		equal(t, "still in /why", strings.Contains(c.Node(0).Why().String(), "troupe_outbox"), false)
	})
}

func TestFullInboxHoldsItsMessagesInOrder(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		s, drain, got := newSandbox(t), make(chan struct{}), make(chan int, 10)
		slow := entity.Stored[int]("slow", entity.Backlog(2))
		take := entity.Method(slow, "take", func(_ *int, _ entity.Ctx, n int) (int, error) {
			<-drain
			got <- n
			return 0, nil
		})
		must(slow.In(s))
		r := relayIn(s, db)
		for n := range 6 {
			db.commit(func(tx *sql.Tx) { check(outbox.Send(t.Context(), tx, take, "a", n)) })
			db.send("a", fmt.Sprint(n))
			time.Sleep(2 * time.Second)
		}
		equal(t, "another entity", r.text("a"), "012345")
		equal(t, "held rows", db.count("troupe_outbox WHERE refusals > 0"), 1)
		close(drain)
		for n := range 6 {
			equal(t, "message", <-got, n)
		}
	})
}

func TestOutboxRefusesBadInput(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		ctx, r := t.Context(), relayIn(newSandbox(t), db)
		volatile := entity.Method(entity.InMemory[string]("volatile"), "add", appendText)
		db.commit(func(tx *sql.Tx) {
			contains(t, outbox.Send(ctx, tx, add, "", "x"), "entity ID")
			contains(t, outbox.Send(ctx, tx, add, "a", strings.Repeat("x", 1<<20)), persist.ErrTooLarge.Error())
			contains(t, outbox.Send(ctx, tx, volatile, "a", "x"), entity.ErrNotDurable.Error())
			contains(t, outbox.Send(ctx, (*sql.Tx)(nil), add, "a", "x"), "nil")
			contains(t, outbox.Start(ctx, tx, oneStep(insert), strings.Repeat("x", 3000), 0), "entity ID")
			contains(t, outbox.Start(ctx, tx, workflow.New[int, int]("w", nil), "a", 0), "a function")
			check(outbox.Send(ctx, tx, add, "a", "good"))
		})
		time.Sleep(time.Second)
		equal(t, "text", r.text("a"), "good")
		troupetest.New(t, 1, func(n *troupe.Node) (int, error) {
			_, err := outbox.Join(ctx, n, db.DB)
			contains(t, err, `belongs to cluster "sandbox"`)
			return 0, nil
		}, withStore(store.NewMemory()))
	})
}

func TestOutboxWorksOnTheFirstNodeThatAddsIt(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		c := troupetest.New(t, 2, func(n *troupe.Node) (relayer, error) { return relayer{texts: must(texts.Join(n))}, nil }, withStore(store.NewMemory()))
		must(outbox.Join(t.Context(), c.Node(1), db.faulty))
		db.send("a", "1")
		time.Sleep(10 * time.Second)
		equal(t, "text", c.App(1).text("a"), "1")
	})
}

// No node that hosts the outbox has joined it at first.
func TestMessagesWaitForTheDeploymentThatAddsTheOutbox(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		join := func(n *troupe.Node) (relayer, error) { return relayer{texts: must(texts.Join(n))}, nil }
		c := troupetest.New(t, 2, join, withStore(store.NewMemory()), func(i int, cfg *troupe.Config) {
			if i == 0 {
				cfg.Roles = []string{"relay"}
			}
		})
		must(outbox.Join(t.Context(), c.Node(1), db.faulty, entity.Sharding{Role: "relay"}))
		db.send("a", "1")
		time.Sleep(time.Minute)
		contains(t, c.Node(1).Why(), "troupe_outbox")
		must(outbox.Join(t.Context(), c.Node(0), db.faulty, entity.Sharding{Role: "relay"}))
		time.Sleep(10 * time.Second)
		equal(t, "text", c.App(1).text("a"), "1")
	})
}

func TestOutboxRefusesASequenceBehindItsTable(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		if !db.postgres {
			return // SQLite takes the next ID from the table
		}
		must(db.ExecContext(t.Context(), outbox.Schema))
		db.send("a", "1", "2")
		must(db.ExecContext(t.Context(), `ALTER SEQUENCE troupe_outbox_id_seq RESTART`))
		troupetest.New(t, 1, func(n *troupe.Node) (int, error) {
			_, err := outbox.Join(t.Context(), n, db.DB)
			contains(t, err, "troupe_outbox_id_seq")
			return 0, nil
		}, withStore(store.NewMemory()))
	})
}
