//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/directtest"
	"github.com/troupe-go/troupe/internal/testing/requestlog"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

var (
	ledgers = entity.Stored[[]string]("ledger")
	book    = entity.Method(ledgers, "book", func(s *[]string, _ entity.Ctx, text string) (string, error) {
		if text == "slow" {
			time.Sleep(time.Second)
		}
		*s = append(*s, text)
		return strings.Join(*s, " "), nil
	})
)

// An office is a cluster with ledgers and one workflow, on a store that records requests. Its runs make no direct calls.
type office struct {
	*troupetest.Cluster[officeNode]
	t      *testing.T
	db     *requestlog.Store
	errors atomic.Int64 // in the log
}

type officeNode struct {
	*workflow.Runs[string, string]
	ledgers *entity.Client[[]string]
}

func (o *office) Write(line []byte) (int, error) {
	o.errors.Add(1)
	o.t.Logf("%s", line)
	return len(line), nil
}

func newOffice(t *testing.T, nodes int, plain bool, f func(w workflow.Ctx, input string) (string, error), options ...workflow.Option) *office {
	o := &office{t: t, db: requestlog.New()}
	o.db.Plain = plain
	t.Cleanup(func() { time.Sleep(time.Second) }) // for the last requests
	flow := workflow.New("test", func(w workflow.Ctx, input string) (string, error) {
		if input == "warm" {
			return workflow.Call(w, "warm", book, w.ID(), input)
		}
		return f(w, input)
	}, options...)
	o.Cluster = troupetest.New(t, nodes, func(n *troupe.Node) (app officeNode, _ error) {
		directtest.Never.Set(n)
		var errs [2]error
		app.ledgers, errs[0] = ledgers.Join(n, few)
		app.Runs, errs[1] = flow.Join(n, few)
		return app, errors.Join(errs[:]...)
	}, func(_ int, c *troupe.Config) {
		c.Store, c.Log = o.db, slog.New(slog.NewTextHandler(o, &slog.HandlerOptions{Level: slog.LevelError}))
	})
	for i := range 30 { // places the shards, and shows each node that the store can check new runs
		o.run(fmt.Sprint("warm", i), "warm")
	}
	o.afterScan()
	return o
}

// afterScan waits for a time at which no node looks for stored messages, and forgets the requests so far.
func (o *office) afterScan() {
	for pending := o.db.Scans(); o.db.Scans() < pending+int64(o.Size()); {
		time.Sleep(time.Millisecond)
	}
	o.db.Requests()
}

func (o *office) run(id, input string) string {
	ctx, cancel := context.WithTimeout(o.t.Context(), time.Hour)
	defer cancel()
	if err := o.App(0).Start(ctx, id, input); err != nil {
		return err.Error()
	}
	result, err := o.App(0).Result(ctx, id)
	return fmt.Sprint(result, err)
}

func TestStartDoesNotLoadANewRun(t *testing.T) {
	var steps atomic.Int64
	echo := func(w workflow.Ctx, input string) (string, error) {
		return workflow.Step(w, "echo", func(context.Context) (string, error) {
			steps.Add(1)
			return input, nil
		})
	}
	for plain, load := range map[bool]string{false: "", true: "load workflow.test, "} {
		bubble(t, fmt.Sprint("plain store: ", plain), func(t *testing.T) {
			o := newOffice(t, 2, plain, echo)
			steps.Store(0)
			for i := range 8 {
				equal(t, o.run(strconv.Itoa(i), "x"), "x<nil>")
				equal(t, o.db.Requests(), load+"commit workflow.test, commit workflow.test")
			}
			for input, want := range map[string]string{"x": "x<nil>", "y": workflow.ErrOtherInput.Error()} {
				for i := range 8 {
					time.Sleep(time.Minute) // the run leaves memory
					for j := range 40 {     // a node trusts new IDs again
						o.run(fmt.Sprint("warm", input, i, j), "warm")
					}
					equal(t, o.run(strconv.Itoa(i), input), want)
				}
			}
			equal(t, steps.Load(), 8)
			equal(t, o.App(0).Stats().Started+o.App(1).Stats().Started, 30+8+2*8*40)
			equal(t, o.errors.Load(), 0)
		})
	}
	bubble(t, "repeated IDs are loaded", func(t *testing.T) {
		o := newOffice(t, 1, false, echo)
		time.Sleep(time.Minute)
		o.db.Requests()
		for i := range 30 {
			o.run(fmt.Sprint("warm", i), "warm")
		}
		equal(t, strings.Count(o.db.Requests(), "commit"), 2)
	})
	bubble(t, "an ID that was deleted or purged goes on with higher numbers", func(t *testing.T) {
		o := newOffice(t, 1, false, echo, workflow.Retention(time.Minute))
		ring, last := driver.TypeID{Cluster: o.Node(0).Name(), Type: "workflow.test"}, int64(0)
		for i, purged := range []bool{false, false, true, true} {
			for j := range 20 {
				o.run(fmt.Sprint("warm", i, "/", j), "warm")
			}
			equal(t, o.run("a", strconv.Itoa(i)), fmt.Sprint(i, "<nil>"))
			stored := ok(o.db.Load(t.Context(), ring, []driver.Query{{Entity: "a", Limit: 100, Snapshot: true}}))[0]
			equal(t, stored.Events[0].Seq > last, true)
			last = stored.Head + 1
			time.Sleep(3 * time.Minute)
			if purged {
				_, _, err := o.db.Purge(t.Context(), ring, "", driver.MaxPage, time.Now().Add(2*time.Hour))
				check(err)
			}
		}
		equal(t, o.errors.Load(), 0)
	})
}

func TestCallTakesOneTrip(t *testing.T) {
	thrice := func(w workflow.Ctx, ledger string) (last string, err error) {
		for i := 0; i < 3 && err == nil; i++ {
			last, err = workflow.Call(w, strconv.Itoa(i), book, ledger, strconv.Itoa(i))
		}
		return last, err
	}
	bubble(t, "two commits, and no read", func(t *testing.T) {
		o := newOffice(t, 3, false, thrice)
		for i := range 100 { // so that each node knows where all shards are
			o.run(fmt.Sprint("other", i), fmt.Sprint("other", i*i))
		}
		o.afterScan()
		for i := range 12 { // on the same node and on different ones
			equal(t, o.run(strconv.Itoa(i), fmt.Sprint("warm", i)), "warm 0 1 2<nil>")
			const run = "commit workflow.test"
			equal(t, o.db.Requests(), run+", "+run+strings.Repeat(", commit ledger, "+run, 3))
		}
	})
	bubble(t, "direct calls take one read and one commit", func(t *testing.T) {
		o := newOffice(t, 3, false, thrice)
		for i := range o.Size() {
			directtest.Always.Set(o.Node(i))
		}
		for i := range 12 { // so that each node has seen a run begin with a direct call
			o.run(fmt.Sprint("other", i), fmt.Sprint("other", i))
		}
		o.afterScan()
		for i := range 12 {
			equal(t, o.run(strconv.Itoa(i), fmt.Sprint("warm", i)), "warm 0 1 2<nil>")
			equal(t, o.db.Requests(), "load workflow.test, transaction workflow.test")
		}
	})
	bubble(t, "a store without receipts", func(t *testing.T) {
		o := newOffice(t, 3, true, thrice)
		equal(t, o.run("a", "a"), "0 1 2<nil>")
	})
	bubble(t, "it follows the messages that are stored", func(t *testing.T) {
		var o *office
		o = newOffice(t, 3, false, func(w workflow.Ctx, ledger string) (string, error) {
			_, err := workflow.Step(w, "send", func(ctx context.Context) (entity.None, error) {
				ctx, to := entity.Repeatable(ctx), o.App(0).ledgers
				return none, errors.Join(book.SendDurable(ctx, to, ledger, "slow"), book.SendDurable(ctx, to, ledger, "sent"))
			})
			check(err)
			return workflow.Call(w, "call", book, ledger, "called")
		})
		for i := range 6 {
			equal(t, o.run(strconv.Itoa(i), strconv.Itoa(i)), "slow sent called<nil>")
		}
	})
	// The outage is longer than any idempotency key lasts.
	for after := time.Duration(0); after < 9*time.Millisecond; after += 500 * time.Microsecond {
		bubble(t, fmt.Sprint("all nodes crash after ", after), func(t *testing.T) {
			o := newOffice(t, 1, false, thrice)
			check(o.App(0).Start(t.Context(), "a", "warm0"))
			time.Sleep(after)
			o.Kill(0)
			time.Sleep(30 * 24 * time.Hour)
			ok(o.db.ExpireResults(t.Context(), 1000))
			check(o.Restart(0))
			equal(t, fmt.Sprint(o.App(0).Result(t.Context(), "a")), "warm 0 1 2<nil>")
		})
	}
}
