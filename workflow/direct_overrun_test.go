package workflow_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/directtest"
	"github.com/troupe-go/troupe/store"
)

// slowAt has the call with one text take a second, and then end with f.
func (s *ledgerSite) slowAt(slow string, f func(entity.Ctx) error) {
	s.extend(func(c entity.Ctx, text string) (string, error) {
		if text != slow {
			return text, nil
		}
		time.Sleep(time.Second)
		return text, f(c)
	})
}

func succeed(entity.Ctx) error { return nil }

// The worker exists before the method, and does not get its Ctx, so nothing shows whose call it makes.
func TestACallOfAWorkerToAnEarlierCalleeIsAppliedOnce(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		bubble(t, fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			s, jobs := newLedgerSite(t, nodes, directtest.Default), make(chan chan error)
			defer close(jobs)
			go func() {
				for done := range jobs {
					_, err := s.note(context.Background(), s.App(0).ledgers, "a", "by the worker")
					done <- err
				}
			}()
			s.extend(func(c entity.Ctx, _ string) (string, error) {
				if c.ID() != "card" {
					return "", nil
				}
				done := make(chan error)
				jobs <- done
				return "", <-done
			})
			time.Sleep(time.Minute)
			s.run("r", "a", "card")
			time.Sleep(time.Minute)
			equal(t, s.entries("a")+s.entries("card"), "[r.0 by the worker][r.1]")
			equal(t, fmt.Sprint(s.repeated()), "[]")
		})
	}
}

func TestASlowDirectCallRunsOnceWithTheOutcomeOfARequest(t *testing.T) {
	var effects atomic.Int64
	for name, end := range map[string]func(*ledgerSite, entity.Ctx) error{
		"success":   func(*ledgerSite, entity.Ctx) error { return nil },
		"rejection": func(*ledgerSite, entity.Ctx) error { return errBlotted },
		"deletion":  func(_ *ledgerSite, c entity.Ctx) error { c.Delete(); return nil }, //nolint:unparam // the other methods can fail
		"message and callback": func(s *ledgerSite, c entity.Ctx) error {
			c.AfterCommit(func(context.Context) { effects.Add(1) })
			return s.note.Send(c, s.ledgers.On(c), "a", "from the slow method")
		},
	} {
		for _, items := range []string{"b", "a b c", "b b", "b a b b"} {
			bubble(t, name+"/"+items, func(t *testing.T) {
				calls := strings.Fields(items)
				slow := fmt.Sprint("r.", min(len(calls)-1, len(calls)/2))
				outcomeWith := func(mode directtest.Mode) string {
					s := newLedgerSite(t, 3, mode)
					s.slowAt(slow, func(c entity.Ctx) error { return end(s, c) })
					effects.Store(0)
					time.Sleep(time.Minute)
					before := s.db.transactions.Load()
					result := s.run("r", calls...)
					equal(t, s.db.transactions.Load() > before, mode == directtest.Default)
					time.Sleep(time.Minute)
					inMemory := s.entries("a") + s.entries("b")
					for node := range 3 {
						check(s.Restart(node))
					}
					equal(t, s.entries("a")+s.entries("b"), inMemory)
					return fmt.Sprint(result, inMemory, s.repeated(), effects.Load())
				}
				equal(t, outcomeWith(directtest.Default), outcomeWith(directtest.Never))
			})
		}
	}
}

func TestASlowDirectCallSoonFreesTheEarlierCallees(t *testing.T) {
	bubble(t, "a read of the first callee", func(t *testing.T) {
		s := newLedgerSite(t, 3, directtest.Default)
		s.slowAt("r.1", succeed)
		began := time.Now()
		check(s.App(0).runs.Start(t.Context(), "r", []string{"a", "b"}))
		equal(t, s.entries("a"), "[r.0]")
		if took := time.Since(began); took > 150*time.Millisecond {
			t.Errorf("the start and the read have taken %v", took)
		}
		equal(t, fmt.Sprint(ok(s.App(0).runs.Result(t.Context(), "r"))), "[r.0 r.1]")
	})
}

func TestASlowDirectCallOfARunThatIsStopped(t *testing.T) {
	for name, stop := range map[string]func(*ledgerSite) error{
		"cancellation": func(s *ledgerSite) error { return s.App(0).runs.Cancel(s.t.Context(), "r") },
		"termination":  func(s *ledgerSite) error { return s.App(0).runs.Terminate(s.t.Context(), "r", "a test") },
	} {
		bubble(t, name, func(t *testing.T) {
			outcomeWith := func(mode directtest.Mode) string {
				s := newLedgerSite(t, 3, mode)
				s.slowAt("r.1", succeed)
				check(s.App(0).runs.Start(t.Context(), "r", []string{"a", "b", "c"}))
				time.Sleep(500 * time.Millisecond)
				check(stop(s))
				_, err := s.App(0).runs.Result(t.Context(), "r")
				time.Sleep(time.Minute)
				return fmt.Sprint(err, s.entries("a"), s.entries("b"), s.entries("c"), s.repeated())
			}
			equal(t, outcomeWith(directtest.Default), outcomeWith(directtest.Never))
		})
	}
}

// Messages that arrive while the method runs are concurrent with its call, once that has found the inbox empty.
func TestASlowDirectCallRunsOnceBesideMessages(t *testing.T) {
	bubble(t, "a type that gets messages", func(t *testing.T) {
		s := newLedgerSite(t, 1, directtest.Default)
		s.slowAt("r.1", succeed)
		check(s.note.SendDurable(t.Context(), s.App(0).ledgers, "other", "first"))
		time.Sleep(time.Minute)
		time.AfterFunc(50*time.Millisecond, func() { check(s.note.SendDurable(t.Context(), s.App(0).ledgers, "b", "during")) })
		time.AfterFunc(500*time.Millisecond, func() { check(s.note.SendDurable(t.Context(), s.App(0).ledgers, "b", "later")) })
		s.run("r", "a", "b")
		time.Sleep(time.Second)
		equal(t, fmt.Sprint(s.entries("b"), s.repeated()), "[r.1 during later][]")
	})
}

// The first transaction stores the request, and the second is the callee's own.
func TestASlowDirectCallIsAppliedOnceThroughFailedCommits(t *testing.T) {
	for name, fault := range map[string]func(commit func() error) error{
		"lost request": func(func() error) error { return store.ErrUnknown },
		"lost answer":  func(commit func() error) error { _ = commit(); return store.ErrUnknown },
		"late commit": func(commit func() error) error {
			time.AfterFunc(3*time.Second, func() { _ = commit() })
			return store.ErrUnknown
		},
	} {
		for _, at := range []time.Duration{50 * time.Millisecond, 500 * time.Millisecond} {
			bubble(t, fmt.Sprint(name, "/", at), func(t *testing.T) {
				s := newLedgerSite(t, 3, directtest.Default)
				s.slowAt("r.2", succeed)
				time.AfterFunc(at, func() { s.db.failOnce(fault) })
				equal(t, s.run("r", "b", "a", "b", "c"), "[r.0 r.1 r.2 r.3] <nil>")
				time.Sleep(time.Minute)
				equal(t, s.entries("a")+s.entries("b")+s.entries("c"), "[r.1][r.0 r.2][r.3]")
			})
		}
	}
}

// The other run's request is ahead of the slow call's own, and only a read before the method shows that it came later.
func TestOnlyTheFirstRequestBesideASlowDirectCallRepeatsIt(t *testing.T) {
	bubble(t, "a type that gets only requests", func(t *testing.T) {
		s := newLedgerSite(t, 1, directtest.Always)
		for _, run := range []string{"first", "second", "third"} {
			time.Sleep(time.Minute)
			directtest.Always.Set(s.Node(0))
			s.slowAt(run+".1", succeed)
			time.AfterFunc(50*time.Millisecond, func() {
				directtest.Never.Set(s.Node(0))
				s.run("beside "+run, "b")
			})
			s.run(run, "a", "b")
		}
		time.Sleep(time.Minute)
		equal(t, fmt.Sprint(s.repeated()), "[first.1]")
		equal(t, s.entries("b"), "[beside first.0 first.1 second.1 beside second.0 third.1 beside third.0]")
	})
}

// The run's commit has stored the callee's earlier call by the time that the method fails.
func TestASlowDirectCallThatFailsIsRepeatedAsARequest(t *testing.T) {
	for name, fail := range map[string]func() error{
		"temporary error": func() error { return entity.ErrTemporary },
		"panic":           func() error { panic("a test") },
	} {
		bubble(t, name, func(t *testing.T) {
			s := newLedgerSite(t, 3, directtest.Default)
			s.slowAt("r.2", func(entity.Ctx) error {
				if s.repeated() == nil {
					return fail()
				}
				return nil
			})
			equal(t, s.run("r", "b", "a", "b"), "[r.0 r.1 r.2] <nil>")
			equal(t, fmt.Sprint(s.entries("b"), s.repeated()), "[r.0 r.2][r.2]")
		})
	}
}
