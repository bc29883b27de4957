package workflow_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/testing/directtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

const (
	commitTime = 2 * time.Millisecond
	errBlotted = entity.Error("the entry is refused")
)

// A ledgerStore counts its commits, each of which takes commitTime.
type ledgerStore struct {
	*store.Memory
	commits, transactions atomic.Int64
	// fault, if set, takes the place of a transaction's commit.
	fault atomic.Pointer[func(commit func() error) error]
}

func (s *ledgerStore) Commit(ctx context.Context, b driver.Batch) error {
	time.Sleep(commitTime)
	s.commits.Add(1)
	return s.Memory.Commit(ctx, b)
}

func (s *ledgerStore) CommitAll(ctx context.Context, b driver.Batch) error {
	time.Sleep(commitTime)
	s.commits.Add(1)
	s.transactions.Add(1)
	commit := func() error { return s.Memory.CommitAll(context.WithoutCancel(ctx), b) }
	if fault := s.fault.Load(); fault != nil {
		return (*fault)(commit)
	}
	return commit()
}

// failOnce has f take the place of the next transaction's commit.
func (s *ledgerStore) failOnce(f func(commit func() error) error) {
	s.fault.Store(new(func(commit func() error) error {
		s.fault.Store(nil)
		return f(commit)
	}))
}

type ledgerNode struct {
	runs    *workflow.Runs[[]string, []string]
	ledgers *entity.Client[[]string]
}

// A ledgerSite has runs that follow their input. An item is "step", "sleep", "think", or the ID of a ledger, into
// which the run writes its own ID and the item's number.
type ledgerSite struct {
	*troupetest.Cluster[ledgerNode]
	t       *testing.T
	db      *ledgerStore
	ledgers *entity.Type[[]string]
	flow    *workflow.Workflow[[]string, []string]
	write   entity.Op[[]string, string, string]
	note    entity.Op[[]string, string, entity.None]
	read    entity.ViewOp[[]string, entity.None, []string]
	// extra, if set, ends the method write.
	extra atomic.Pointer[func(c entity.Ctx, text string) (string, error)]

	mu  sync.Mutex
	ran map[string]int // the methods and the steps, by their text
	// failures has the errors that an interceptor has seen of the method write.
	failures []error
}

type clerk string

func (c clerk) CallerName() string { return string(c) }

type tenantKey struct{}

// tenants passes a value of the context on as metadata, together with whether its message was durable.
var tenants = intercept.Interceptor{
	Send: func(ctx context.Context, m intercept.Message) func(error) {
		tenant, _ := ctx.Value(tenantKey{}).(string)
		m.Metadata["tenant"], _, _ = strings.Cut(tenant, " ")
		return nil
	},
	Handle: func(ctx context.Context, m intercept.Message) (context.Context, func(error)) {
		return context.WithValue(ctx, tenantKey{}, fmt.Sprint(m.Metadata["tenant"], " ", m.Name, " ", m.Durable)), nil
	},
}

func newLedgerSite(t *testing.T, nodes int, mode directtest.Mode) *ledgerSite {
	s := &ledgerSite{t: t, db: &ledgerStore{Memory: store.NewMemory()}, ledgers: entity.Stored[[]string]("ledger"), ran: map[string]int{}}
	s.write = entity.Method(s.ledgers, "write", func(all *[]string, c entity.Ctx, text string) (string, error) {
		s.count(text)
		*all = append(*all, text)
		if extra := s.extra.Load(); extra != nil {
			return (*extra)(c, text)
		}
		return fmt.Sprint(len(*all)), nil
	})
	s.note = entity.Method(s.ledgers, "note", func(all *[]string, _ entity.Ctx, text string) (entity.None, error) {
		if s.count(text) == 1 && text == "fails once" {
			return none, entity.ErrTemporary
		}
		*all = append(*all, text)
		return none, nil
	})
	s.read = entity.View(s.ledgers, "read", func(all *[]string, _ entity.None) ([]string, error) { return *all, nil })
	s.flow = workflow.New("books", s.follow)
	s.Cluster = troupetest.New(t, nodes, func(n *troupe.Node) (app ledgerNode, _ error) {
		mode.Set(n)
		var errs [2]error
		app.ledgers, errs[0] = s.ledgers.Join(n, entity.Sharding{Shards: 6})
		app.runs, errs[1] = s.flow.Join(n, entity.Sharding{Shards: 6})
		return app, errors.Join(errs[:]...)
	}, func(_ int, c *troupe.Config) {
		c.Store, c.Log, c.Interceptors = s.db, slog.New(slog.DiscardHandler), []intercept.Interceptor{tenants, {Handle: s.noteFailure}}
		c.Roundtrip = false // its replays would repeat "think"
	})
	for i := range 30 { // places the shards, and shows each node that the method qualifies
		s.run(fmt.Sprint("warm", i), fmt.Sprint("warm", i))
	}
	return s
}

func (s *ledgerSite) follow(w workflow.Ctx, items []string) (results []string, err error) {
	for i, item := range items {
		var result string
		name, text := fmt.Sprint(i), fmt.Sprint(w.ID(), ".", i)
		switch item {
		case "step":
			result, err = workflow.Step(w, name, func(context.Context) (string, error) { return fmt.Sprint(s.count(text)), nil })
		case "sleep":
			err = workflow.Sleep(w, name, time.Millisecond)
		case "think":
			time.Sleep(300 * time.Millisecond)
		default:
			result, err = workflow.Call(w, name, s.write, item, text)
		}
		if errors.Is(err, workflow.ErrCancelled) {
			return nil, err
		}
		if err != nil {
			result = fmt.Sprint(err, " ", errors.Is(err, errBlotted), " ", entity.OutcomeOf(err))
		}
		results = append(results, result)
	}
	return results, nil
}

func (s *ledgerSite) noteFailure(ctx context.Context, m intercept.Message) (context.Context, func(error)) {
	return ctx, func(err error) {
		if m.Name == "troupe.lock:" {
			s.t.Errorf("an interceptor has seen the internal message %s to %s", m.Name, m.ID)
		}
		if m.Name == "write" && err != nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.failures = append(s.failures, err)
		}
	}
}

// extend has f end the method write.
func (s *ledgerSite) extend(f func(c entity.Ctx, text string) (string, error)) { s.extra.Store(&f) }

func (s *ledgerSite) count(text string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ran[text]++
	return s.ran[text]
}

// repeated returns the methods and the steps that have run more than once.
func (s *ledgerSite) repeated() (texts []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for text, times := range s.ran {
		if times > 1 {
			texts = append(texts, text)
		}
	}
	slices.Sort(texts)
	return texts
}

// run returns the result of a run, or its error. It repeats a call that a fault has interrupted.
func (s *ledgerSite) run(id string, items ...string) string {
	ctx := context.WithValue(ok(entity.WithCaller(s.t.Context(), clerk("ann"))), tenantKey{}, "acme")
	for range 100 {
		err := s.App(0).runs.Start(ctx, id, items)
		var results []string
		if err == nil {
			results, err = s.App(0).runs.Result(ctx, id)
		}
		if err == nil || errors.Is(err, workflow.ErrCancelled) {
			return fmt.Sprint(results, err)
		}
		time.Sleep(time.Second)
	}
	s.t.Errorf("the run %s has not ended", id)
	return ""
}

func (s *ledgerSite) entries(id string) string {
	return fmt.Sprint(ok(s.read(s.t.Context(), s.App(0).ledgers.WithTimeout(time.Hour), id, none)))
}

// commitsOf returns the number of commits that f causes.
func (s *ledgerSite) commitsOf(f func()) int64 {
	before := s.db.commits.Load()
	f()
	time.Sleep(time.Second)
	return s.db.commits.Load() - before
}

func TestConsecutiveCallsShareACommit(t *testing.T) {
	for _, c := range []struct {
		items string
		most  int64
	}{
		{"a b c", 1},
		{"a a a", 1},
		{"a b step c d", 2},
		{"step a b c", 2},
		{"a b sleep c d", 2},
		{"a b think c d", 2},
		{strings.Repeat("a b ", 50), 4},
	} {
		bubble(t, c.items[:min(len(c.items), 16)], func(t *testing.T) {
			s, items := newLedgerSite(t, 3, directtest.Default), strings.Fields(c.items)
			var got string
			if commits := s.commitsOf(func() { got = s.run("r", items...) }); commits > c.most {
				t.Errorf("the run has taken %d commits, want at most %d", commits, c.most)
			}
			equal(t, got, newLedgerSite(t, 3, directtest.Never).run("r", items...))
			equal(t, fmt.Sprint(s.repeated()), "[]")
		})
	}
}

func TestCalleesThatSendMessagesShareACommit(t *testing.T) {
	bubble(t, "to another entity", func(t *testing.T) {
		s := newLedgerSite(t, 3, directtest.Default)
		s.extend(func(c entity.Ctx, text string) (string, error) {
			s.note.Remind(c, "later", deliver.After(time.Hour), "reminded")
			return "", s.note.Send(c, s.ledgers.On(c), "audit", "of "+text)
		})
		for _, id := range []string{"r", "s"} {
			if commits := s.commitsOf(func() { s.run(id, "a", "b", "c") }); commits > 4 {
				t.Errorf("the run and its three messages have taken %d commits", commits)
			}
		}
		equal(t, s.entries("audit"), "[of r.0 of r.1 of r.2 of s.0 of s.1 of s.2]")
	})
}

// Each case is what the method of the ledger "b" does, in a run that calls "a", "b" and "c".
func TestADirectCallHasTheOutcomeOfARequest(t *testing.T) {
	type extra = func(s *ledgerSite, c entity.Ctx, first bool) (string, error)
	for _, c := range []struct {
		name     string
		mayRerun bool // in its first direct call
		f        extra
	}{
		{"caller and metadata", false, func(_ *ledgerSite, c entity.Ctx, _ bool) (string, error) {
			caller, _ := entity.Caller[clerk](c)
			deadline, _ := c.Deadline()
			return fmt.Sprint(caller, c.Value(tenantKey{}), time.Until(deadline)), nil
		}},
		{"rejection", false, func(*ledgerSite, entity.Ctx, bool) (string, error) { return "", fmt.Errorf("no: %w", errBlotted) }},
		{"plain error", false, func(*ledgerSite, entity.Ctx, bool) (string, error) { return "", errors.New("no") }},
		{"large result", false, func(*ledgerSite, entity.Ctx, bool) (string, error) {
			return strings.Repeat("x", entity.MaxTaskData+1), nil
		}},
		{"deletion", false, func(_ *ledgerSite, c entity.Ctx, _ bool) (string, error) { c.Delete(); return "", nil }},
		{"slow", false, func(*ledgerSite, entity.Ctx, bool) (string, error) {
			time.Sleep(300 * time.Millisecond)
			return "", nil
		}},
		{"message to the next callee", false, func(s *ledgerSite, c entity.Ctx, _ bool) (string, error) {
			return "", s.note.Send(c, s.ledgers.On(c), "c", "sent")
		}},
		{"message to another entity", false, func(s *ledgerSite, c entity.Ctx, _ bool) (string, error) {
			return "", s.note.Send(c, s.ledgers.On(c), "d", "sent")
		}},
		{"very slow", true, func(*ledgerSite, entity.Ctx, bool) (string, error) { time.Sleep(2 * time.Second); return "", nil }},
		{"cancellation of the run", true, func(s *ledgerSite, c entity.Ctx, _ bool) (string, error) {
			return "", s.flow.On(c).Cancel(c, "r")
		}},
		{"nested call and rejection", true, func(s *ledgerSite, c entity.Ctx, _ bool) (string, error) {
			_, err := s.note(entity.WithKey(c, c.Key("nested")), s.ledgers.On(c), "d", "nested")
			return "", cmp.Or[error](err, errBlotted)
		}},
		{"ignored error of a nested call", true, func(s *ledgerSite, c entity.Ctx, _ bool) (string, error) {
			entries, _ := s.read(c, s.ledgers.On(c), "a", none)
			return fmt.Sprint(entries), nil
		}},
		{"call of the run", true, func(s *ledgerSite, c entity.Ctx, _ bool) (string, error) {
			run, err := s.flow.On(c).Status(c, "r")
			return fmt.Sprint(len(run.Pending), err), nil
		}},
		{"Sync", true, func(s *ledgerSite, c entity.Ctx, _ bool) (string, error) {
			err := c.Sync()
			stored := ok(s.db.Load(context.Background(), driver.TypeID{Cluster: s.Node(0).Name(), Type: "ledger"}, []driver.Query{{Entity: "a", Snapshot: true, Limit: 1}}))
			return fmt.Sprint(stored[0].Head, err), nil
		}},
		{"temporary error", true, func(_ *ledgerSite, _ entity.Ctx, first bool) (string, error) {
			if first {
				return "", entity.ErrTemporary
			}
			return "", nil
		}},
		{"panic", true, func(_ *ledgerSite, _ entity.Ctx, first bool) (string, error) {
			if first {
				panic("blot")
			}
			return "", nil
		}},
	} {
		var outcomes []string
		for _, mode := range []directtest.Mode{directtest.Never, directtest.Default} {
			bubble(t, fmt.Sprint(c.name, "/", mode), func(t *testing.T) {
				s := newLedgerSite(t, 3, mode)
				var ran atomic.Bool
				s.extend(func(ctx entity.Ctx, _ string) (string, error) {
					if ctx.ID() != "b" {
						return "", nil
					}
					return c.f(s, ctx, !ran.Swap(true))
				})
				before := s.db.transactions.Load()
				outcome := []any{s.run("r", "a", "b", "c")}
				time.Sleep(time.Minute)
				for _, step := range ok(s.App(0).runs.Steps(t.Context(), "r")) {
					outcome = append(outcome, step.Name, step.Kind, step.Target, step.Error)
				}
				outcomes = append(outcomes, fmt.Sprintln(outcome, s.entries("a"), s.entries("b"), s.entries("c"), s.entries("d")))
				if !c.mayRerun {
					equal(t, fmt.Sprint(s.repeated()), "[]")
					equal(t, s.db.transactions.Load() > before, mode == directtest.Default)
				}
			})
		}
		if len(outcomes) == 2 && outcomes[0] != outcomes[1] {
			t.Errorf("%s:\nwith requests:     %swith direct calls: %s", c.name, outcomes[0], outcomes[1])
		}
	}
}

//nolint:unparam // the cases share one signature
func TestAMethodThatNeedsARequestRunsOnce(t *testing.T) {
	for name, f := range map[string]func(*ledgerSite, entity.Ctx, string) error{
		"slow": func(*ledgerSite, entity.Ctx, string) error { time.Sleep(time.Second); return nil },
		"Sync": func(_ *ledgerSite, c entity.Ctx, _ string) error { return c.Sync() },
		"key":  func(_ *ledgerSite, c entity.Ctx, _ string) error { c.Key("outside"); return nil },
		"wait": func(_ *ledgerSite, c entity.Ctx, _ string) error {
			select {
			case <-time.After(time.Millisecond):
			case <-c.Done():
			}
			return nil
		},
		"nested call": func(s *ledgerSite, c entity.Ctx, _ string) error {
			_, err := s.read(c, s.ledgers.On(c), "other", none)
			return err
		},
		"signal to the run": func(s *ledgerSite, c entity.Ctx, text string) error {
			run, _, _ := strings.Cut(text, ".")
			return pong.Send(c, s.flow.On(c), run, 1)
		},
	} {
		bubble(t, name, func(t *testing.T) {
			s := newLedgerSite(t, 1, directtest.Default)
			s.extend(func(c entity.Ctx, text string) (string, error) { return "", f(s, c, text) })
			check(s.Restart(0))
			before := s.db.transactions.Load()
			for i := range 10 {
				s.run(fmt.Sprint("r", i), "a", "b")
			}
			equal(t, fmt.Sprint(s.repeated(), s.db.transactions.Load()-before), "[] 0")
		})
	}
}

func TestAMethodThatRarelyNeedsARequestRunsTwiceOnlyOnce(t *testing.T) {
	bubble(t, "Sync", func(t *testing.T) {
		s := newLedgerSite(t, 1, directtest.Default)
		s.extend(func(c entity.Ctx, _ string) (string, error) {
			if c.ID() == "rare" {
				return "", c.Sync()
			}
			return "", nil
		})
		for i := range 10 {
			s.run(fmt.Sprint("r", i), "a", "b", "c", "d", "e", "rare")
		}
		equal(t, fmt.Sprint(s.repeated()), "[r0.5]")
	})
}

func TestAMethodThatIsSometimesTooSlowRunsOnce(t *testing.T) {
	bubble(t, "each tenth call", func(t *testing.T) {
		s := newLedgerSite(t, 1, directtest.Default)
		s.extend(func(c entity.Ctx, _ string) (string, error) {
			if c.ID() == "9" {
				time.Sleep(time.Second)
			}
			return "", nil
		})
		for i := range 100 {
			s.run(fmt.Sprint("r", i), fmt.Sprint(i%10))
			time.Sleep(time.Second)
		}
		equal(t, fmt.Sprint(s.repeated()), "[]")
	})
}

func TestAMethodThatSometimesFailsGetsALongerTrial(t *testing.T) {
	bubble(t, "each tenth call", func(t *testing.T) {
		s := newLedgerSite(t, 1, directtest.Default)
		s.extend(func(c entity.Ctx, text string) (string, error) {
			if c.ID() == "9" && s.count("failure of "+text) == 1 {
				return "", entity.ErrTemporary
			}
			return "", nil
		})
		before := s.db.transactions.Load()
		for i := range 100 {
			s.run(fmt.Sprint("r", i), fmt.Sprint(i%10))
			time.Sleep(time.Second)
		}
		equal(t, s.db.transactions.Load()-before, 10)
	})
}

func TestATakenKeyRejectsOnlyItsCall(t *testing.T) {
	bubble(t, "forced", func(t *testing.T) {
		users := entity.Stored[string]("user")
		entity.NewIndex(users, "name", func(name *string) ([]entity.IndexKey, entity.None) {
			return []entity.IndexKey{{*name}}, none
		}).Unique()
		var ran atomic.Int64
		rename := entity.Method(users, "rename", func(name *string, _ entity.Ctx, to string) (entity.None, error) {
			ran.Add(1)
			*name = to
			return none, nil
		})
		flow := declare(func(w workflow.Ctx) (string, error) {
			_, first := workflow.Call(w, "first", rename, "a", "ann")
			_, second := workflow.Call(w, "second", rename, "b", "ann")
			return fmt.Sprint(first, errors.Is(second, entity.ErrDuplicate)), nil
		})
		cluster := troupetest.New(t, 1, func(n *troupe.Node) (*workflow.Runs[entity.None, string], error) {
			directtest.Always.Set(n)
			ok(users.Join(n, few))
			return flow.Join(n, few)
		}, func(_ int, c *troupe.Config) { c.Store = store.NewMemory() })
		check(cluster.App(0).Start(t.Context(), "r", none))
		equal(t, fmt.Sprint(ok(cluster.App(0).Result(t.Context(), "r")), " ", ran.Load()), "<nil> true 2")
	})
}

// plant stores a copy of a message as an immediate one, without waking its recipient, as a sender that has crashed would.
func (s *ledgerSite) plant(typ string) {
	cluster := s.Node(0).Name()
	all := ok(s.db.Messages(s.t.Context(), cluster, driver.Position{}, driver.MaxPage))
	at := slices.IndexFunc(all, func(m driver.Message) bool { return m.Type == typ })
	m := ok(s.db.Receive(s.t.Context(), driver.TypeID{Cluster: cluster, Type: typ}, []string{all[at].Entity}, all[at].Due))[0].Messages[0]
	m.Position, m.Key = driver.Position{}, ""
	limit := driver.Backlog{Messages: 10, Bytes: 1 << 20}
	check(s.db.Enqueue(s.t.Context(), driver.MessageBatch{TypeID: driver.TypeID{Cluster: cluster, Type: typ}, Writer: "test", Number: 1, Limit: limit, Messages: []driver.Message{m}}))
}

func TestADirectCallOvertakesNoMessage(t *testing.T) {
	bubble(t, "known to the callee's node", func(t *testing.T) {
		s := newLedgerSite(t, 3, directtest.Default)
		for i := range 10 {
			id := fmt.Sprint(i)
			s.entries(id) // a node that must first ask for the entity's home delays the wake-up
			check(s.note.SendDurable(t.Context(), s.App(0).ledgers, id, "sent "+id))
			time.Sleep(time.Microsecond) // for the wake-up, which shares no link with the start
			s.run(id, id)
			equal(t, s.entries(id), fmt.Sprintf("[sent %d %d.0]", i, i))
		}
		equal(t, fmt.Sprint(s.repeated()), "[]")
	})
	bubble(t, "failing", func(t *testing.T) {
		s := newLedgerSite(t, 3, directtest.Default)
		check(s.note.SendDurable(t.Context(), s.App(0).ledgers, "b", "fails once"))
		time.Sleep(20 * time.Millisecond)
		s.run("r", "a", "b")
		equal(t, fmt.Sprint(s.entries("b"), s.repeated()), "[fails once r.1][fails once]")
	})
	bubble(t, "a cancellation of the run", func(t *testing.T) {
		s := newLedgerSite(t, 3, directtest.Default)
		s.extend(func(c entity.Ctx, text string) (string, error) {
			if text == "cancel" {
				return "", s.flow.On(c).Cancel(c, "r")
			}
			return "", nil
		})
		s.db.failOnce(func(commit func() error) error {
			ok(s.write(t.Context(), s.App(0).ledgers, "operator", "cancel"))
			return commit()
		})
		equal(t, s.run("r", "step", "a", "b", "c"), fmt.Sprint([]string(nil), workflow.ErrCancelled))
		equal(t, s.entries("c"), "[]")
	})
	bubble(t, "known only to the store", func(t *testing.T) {
		s := newLedgerSite(t, 3, directtest.Default)
		check(s.note.SendAt(t.Context(), s.App(0).ledgers, "b", time.Now().Add(time.Hour), "planted"))
		s.plant("ledger")
		s.run("r", "a", "b")
		equal(t, s.entries("a")+s.entries("b"), "[r.0][planted r.1]")
	})
}

func TestARepeatedStartRunsNoMethod(t *testing.T) {
	bubble(t, "after passivation", func(t *testing.T) {
		s := newLedgerSite(t, 1, directtest.Default)
		first := s.run("r", "a", "b")
		time.Sleep(time.Hour)
		equal(t, s.commitsOf(func() { s.run("other", "c") }), 1)
		equal(t, s.run("r", "a", "b"), first)
		time.Sleep(time.Hour)
		is(t, s.App(0).runs.Start(t.Context(), "r", []string{"c"}), workflow.ErrOtherInput)
		equal(t, fmt.Sprint(s.repeated()), "[]")
	})
}

func TestAFailedTransactionLosesAndRepeatsNothing(t *testing.T) {
	for name, fault := range map[string]func(commit func() error) error{
		"refused":      func(func() error) error { return driver.Refusals{1: store.ErrAborted} },
		"lost request": func(func() error) error { return store.ErrUnknown },
		"lost reply":   func(commit func() error) error { _ = commit(); return store.ErrUnknown },
		"late write": func(commit func() error) error {
			time.AfterFunc(time.Second, func() { _ = commit() })
			return store.ErrUnknown
		},
		"slow": func(commit func() error) error { time.Sleep(1500 * time.Millisecond); return commit() },
	} {
		for _, items := range []string{"a b c", "step a b step c", "a think b"} {
			bubble(t, name+"/"+items, func(t *testing.T) {
				s, items := newLedgerSite(t, 3, directtest.Default), strings.Fields(items)
				s.db.failOnce(fault)
				got, requests := s.run("r", items...), newLedgerSite(t, 3, directtest.Never)
				equal(t, s.db.fault.Load(), nil)
				equal(t, got, requests.run("r", items...)) // a step returns how often it has run
				time.Sleep(time.Minute)
				for _, id := range []string{"a", "b", "c"} {
					equal(t, s.entries(id), requests.entries(id))
				}
			})
		}
	}
}

func TestACallKeepsItsKeyAfterAnAbort(t *testing.T) {
	bubble(t, "with the start", func(t *testing.T) {
		s := newLedgerSite(t, 1, directtest.Default)
		var keys []string
		s.extend(func(c entity.Ctx, _ string) (string, error) {
			var own sync.WaitGroup
			own.Go(func() { keys = append(keys, c.Key("charge")) }) // on the method's goroutine, Key would end the direct call
			own.Wait()
			return "", nil
		})
		s.db.failOnce(func(func() error) error { return driver.Refusals{1: store.ErrAborted} })
		s.run("r", "a")
		if len(keys) != 2 || keys[0] != keys[1] {
			t.Errorf("the direct call and its request have the keys %q", keys)
		}
	})
}

func TestACalleeIsSoonFreeIfItsRunsNodeFails(t *testing.T) {
	bubble(t, "partition", func(t *testing.T) {
		s := newLedgerSite(t, 3, directtest.Default)
		s.db.fault.Store(new(func(func() error) error { time.Sleep(time.Minute); return store.ErrUnknown }))
		for i := range 24 {
			go func() { _ = s.App(1).runs.Start(t.Context(), fmt.Sprint("r", i), []string{fmt.Sprint(i)}) }()
		}
		time.Sleep(commitTime / 2)
		s.Partition(1)
		var all sync.WaitGroup
		var waited atomic.Int64
		for id := range 24 {
			all.Go(func() {
				began := time.Now()
				_, err := s.read(t.Context(), s.App(0).ledgers.WithTimeout(3*time.Second), fmt.Sprint(id), none)
				if took := time.Since(began); err == nil && took > time.Second {
					t.Errorf("the ledger %d was locked for %v", id, took)
				} else if err == nil && took > 100*time.Millisecond {
					waited.Add(1)
				}
			})
		}
		all.Wait()
		equal(t, waited.Load() > 8, true)
		time.Sleep(2 * time.Minute)
	})
}

func TestADeadlineDuringADirectCallStopsTheNextCall(t *testing.T) {
	bubble(t, "forced", func(t *testing.T) {
		var called []string
		notes := entity.Stored[int]("note")
		add := entity.Method(notes, "add", func(_ *int, c entity.Ctx, _ entity.None) (entity.None, error) {
			called = append(called, c.ID())
			time.Sleep(90 * time.Millisecond)
			return none, nil
		})
		flow := declare(func(w workflow.Ctx) (string, error) {
			_, first := workflow.Call(w, "first", add, "a", none)
			_, second := workflow.Call(w, "second", add, "b", none)
			return "", errors.Join(first, second)
		}, workflow.Deadline(60*time.Millisecond))
		cluster := troupetest.New(t, 1, func(n *troupe.Node) (*workflow.Runs[entity.None, string], error) {
			directtest.Always.Set(n)
			ok(notes.Join(n, entity.Sharding{Shards: 1}))
			return flow.Join(n, entity.Sharding{Shards: 1})
		}, func(_ int, c *troupe.Config) { c.Store = store.NewMemory() })
		for _, id := range []string{"places the shards", "r"} {
			called = nil
			check(cluster.App(0).Start(t.Context(), id, none))
			_, err := cluster.App(0).Result(t.Context(), id)
			is(t, err, workflow.ErrDeadline)
		}
		equal(t, fmt.Sprint(called), "[a]")
	})
}
