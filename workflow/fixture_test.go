package workflow_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

var pong = workflow.NewSignal[int]("pong")

// A meteredStore counts what is read, and can slow commits or stop the delivery of messages.
type meteredStore struct {
	*store.Memory
	delay       atomic.Int64 // of a commit
	undelivered atomic.Bool
	loaded      atomic.Int64 // events
	written     atomic.Int64 // events
}

func (s *meteredStore) Commit(ctx context.Context, b driver.Batch) error {
	time.Sleep(time.Duration(s.delay.Load()))
	for i := range b.Writes {
		s.written.Add(int64(len(b.Writes[i].Events)))
	}
	return s.Memory.Commit(ctx, b)
}

func (s *meteredStore) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	found, err := s.Memory.Load(ctx, r, queries)
	for _, h := range found {
		s.loaded.Add(int64(len(h.Events)))
	}
	return found, err
}

func (s *meteredStore) Receive(ctx context.Context, r driver.TypeID, entities []string, now int64) ([]driver.MessagePage, error) {
	if s.undelivered.Load() {
		return nil, errors.New("the inbox cannot be read")
	}
	return s.Memory.Receive(ctx, r, entities, now)
}

// A site is a cluster with the workflow "test", and entities whose methods can reach its runs.
type site struct {
	*troupetest.Cluster[siteNode]
	t      *testing.T
	db     *meteredStore
	flow   atomic.Pointer[workflow.Workflow[entity.None, string]] // for the nodes that start from now on
	extra  atomic.Pointer[func(*troupe.Node) error]               // joins more on those
	method entity.Op[int, int, entity.None]
	bodies []func(entity.Ctx, *workflow.Runs[entity.None, string]) error
}

type siteNode struct {
	*workflow.Runs[entity.None, string]
	senders *entity.Client[int]
	stocks  *entity.Client[Stock]
}

var few = entity.Sharding{Shards: 4}

func declare(f function, options ...workflow.Option) *workflow.Workflow[entity.None, string] {
	return workflow.New("test", func(w workflow.Ctx, _ entity.None) (string, error) { return f(w) }, options...)
}

func newSite(t *testing.T, nodes int, f function, options ...workflow.Option) *site {
	s := &site{t: t, db: &meteredStore{Memory: store.NewMemory()}}
	s.flow.Store(declare(f, options...))
	senders := entity.Stored[int]("sender")
	s.method = entity.Method(senders, "do", func(_ *int, c entity.Ctx, body int) (entity.None, error) {
		return none, s.bodies[body](c, s.flow.Load().On(c))
	})
	s.Cluster = troupetest.New(t, nodes, func(n *troupe.Node) (app siteNode, _ error) {
		var errs [4]error
		app.senders, errs[0] = senders.Join(n, few)
		app.stocks, errs[1] = Stocks.Join(n, few)
		if flow := s.flow.Load(); flow != nil {
			app.Runs, errs[2] = flow.Join(n, few)
		}
		if extra := s.extra.Load(); extra != nil {
			errs[3] = (*extra)(n)
		}
		return app, errors.Join(errs[:]...)
	}, func(_ int, c *troupe.Config) { c.Store, c.Log = s.db, slog.New(slog.DiscardHandler) })
	return s
}

// inMethod returns a function that runs body in a method of the given sender.
func (s *site) inMethod(body func(entity.Ctx, *workflow.Runs[entity.None, string]) error) func(sender string) {
	s.bodies = append(s.bodies, body)
	index := len(s.bodies) - 1
	return func(sender string) {
		if _, err := s.method(s.t.Context(), s.App(0).senders, sender, index); err != nil {
			s.t.Error(err)
		}
	}
}

func (s *site) start(id string) { check(s.App(0).Start(s.t.Context(), id, none)) }

func (s *site) status(id string) workflow.Run { return ok(s.App(0).Status(s.t.Context(), id)) }

func (s *site) result(id string) string {
	ctx, cancel := context.WithTimeout(s.t.Context(), 20*time.Minute)
	defer cancel()
	return fmt.Sprint(s.App(0).Result(ctx, id))
}

func (s *site) redeploy() {
	for i := range s.Size() {
		check(s.Leave(i))
		check(s.Restart(i))
	}
}

func (s *site) why() string {
	var all strings.Builder
	for i := range s.Size() {
		fmt.Fprint(&all, s.Node(i).Why().Waits)
	}
	return all.String()
}

// events returns the stored events of a run.
func (s *site) events(id string) (all []driver.Record) {
	synctest.Wait() // a checkpoint and the compaction that it causes are two commits at one instant
	ring := driver.TypeID{Cluster: s.Node(0).Name(), Type: "workflow.test"}
	for after := int64(0); ; after = all[len(all)-1].Seq {
		page := ok(s.db.Memory.Load(s.t.Context(), ring, []driver.Query{{Entity: id, After: after, Limit: driver.MaxPage}}))[0].Events
		if len(page) == 0 {
			return all
		}
		all = append(all, page...)
	}
}

// stores reports whether a run's events or stored replies, a message or a dead letter have a text.
func (s *site) stores(id, text string) bool {
	var data [][]byte
	for _, e := range s.events(id) {
		data = append(data, e.Data)
	}
	ring := driver.TypeID{Cluster: s.Node(0).Name(), Type: "workflow.test"}
	for _, key := range ok(s.db.ResultKeys(s.t.Context(), ring, id, "", driver.MaxPage)) {
		data = append(data, ok(s.db.Results(s.t.Context(), ring, []driver.ResultQuery{{Entity: id, Key: key}}))[0].Data)
	}
	for _, m := range append(s.deadLetters(), ok(s.db.Messages(s.t.Context(), s.Node(0).Name(), driver.Position{}, driver.MaxPage))...) {
		data = append(data, m.Data)
	}
	return bytes.Contains(bytes.Join(data, nil), []byte(text))
}

func (s *site) deadLetters() []driver.Message {
	return ok(s.db.DeadLetters(s.t.Context(), s.Node(0).Name(), 0, driver.MaxPage))
}

func bubble(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

// pause is a step that takes d, or ends with its context.
func pause(w workflow.Ctx, name string, d time.Duration) error {
	_, err := workflow.Step(w, name, func(ctx context.Context) (int, error) {
		select {
		case <-time.After(d):
			return 0, nil
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	})
	return err
}

func waitIn(w workflow.Ctx, s *workflow.Signal[int], name string) *workflow.Future[int] {
	return workflow.Go(w, func(w workflow.Ctx) (int, error) { return s.Wait(w, name, entity.Forever) })
}

func sleepIn(w workflow.Ctx, name string, d time.Duration) *workflow.Future[int] {
	return workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, workflow.Sleep(w, name, d) })
}

func is(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("got %v, want %v", err, want)
	}
}
