package workflow_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/directtest"
	"github.com/troupe-go/troupe/workflow"
)

// beforeCommit has f run between the methods of the next transaction and its commit.
func (s *ledgerSite) beforeCommit(f func()) {
	s.db.failOnce(func(commit func() error) error {
		f()
		return commit()
	})
}

func TestAMessageJustBeforeTheCommitRepeatsNoMethod(t *testing.T) {
	for name, send := range map[string]func(s *ledgerSite, ledger, run string) error{
		"to a callee": func(s *ledgerSite, ledger, run string) error {
			return s.note.SendDurable(s.t.Context(), s.App(0).ledgers, ledger, "beside "+run)
		},
		"to the run": func(s *ledgerSite, _, run string) error {
			s.extend(func(c entity.Ctx, text string) (string, error) {
				if c.ID() != "sender" {
					return "", nil
				}
				return "", pong.Send(c, s.flow.On(c), run, 1)
			})
			_, err := s.write(s.t.Context(), s.App(0).ledgers, "sender", "signals "+run)
			return err
		},
	} {
		bubble(t, name, func(t *testing.T) {
			s := newLedgerSite(t, 1, directtest.Default)
			check(send(s, "other", "warm0")) // the first message of its type
			for i := range 5 {
				time.Sleep(time.Hour)
				run := fmt.Sprint("r", i)
				s.beforeCommit(func() { check(send(s, "b", run)) })
				s.run(run, "a", "b", "c")
				equal(t, s.db.fault.Load(), nil)
			}
			equal(t, fmt.Sprint(s.repeated()), "[]")
		})
	}
}

func TestOnlyTheFirstRequestBeforeACommitRepeatsAMethod(t *testing.T) {
	bubble(t, "an hour apart", func(t *testing.T) {
		s := newLedgerSite(t, 1, directtest.Default)
		requests := workflow.New("requests", func(w workflow.Ctx, _ entity.None) (string, error) {
			workflow.Go(w, func(w workflow.Ctx) (entity.None, error) { return none, workflow.Sleep(w, "beside", time.Minute) })
			return workflow.Call(w, "write", s.write, "b", w.ID())
		})
		others := ok(requests.Join(s.Node(0), few))
		for i := range 5 {
			time.Sleep(time.Hour)
			s.beforeCommit(func() {
				check(others.Start(t.Context(), fmt.Sprint("other", i), none))
				time.Sleep(10 * commitTime)
			})
			s.run(fmt.Sprint("r", i), "b")
			equal(t, s.db.fault.Load(), nil)
		}
		equal(t, fmt.Sprint(s.repeated()), "[r0.0]")
	})
}

// The message is stored without a wake-up, so only a read of the inbox can find it.
func TestACallFindsAStoredMessageBeforeItsMethodRuns(t *testing.T) {
	for name, c := range map[string]struct{ plantedBy, want string }{
		"first call":  {"r.0", "[planted r.1 r.3]"},
		"second call": {"r.2", "[r.1 planted r.3]"},
	} {
		bubble(t, name, func(t *testing.T) {
			s := newLedgerSite(t, 1, directtest.Default)
			check(s.note.SendDurable(t.Context(), s.App(0).ledgers, "other", "the first message of its type"))
			check(s.note.SendAt(t.Context(), s.App(0).ledgers, "b", time.Now().Add(time.Hour), "planted"))
			time.Sleep(time.Minute)
			s.extend(func(_ entity.Ctx, text string) (string, error) {
				if text == c.plantedBy {
					s.plant("ledger")
				}
				return "", nil
			})
			s.run("r", "a", "b", "a", "b")
			equal(t, s.entries("b"), c.want)
			equal(t, fmt.Sprint(s.repeated()), "[]")
			equal(t, fmt.Sprint(s.failures), "[]")
		})
	}
}

// Neither the client nor the context of these calls comes from the method's Ctx.
func TestACallThroughAGlobalClientIsAppliedOnce(t *testing.T) {
	call := func(s *ledgerSite, id, text string) error {
		_, err := s.note(context.Background(), s.App(0).ledgers, id, text)
		return err
	}
	for name, reach := range map[string]func(s *ledgerSite, id, text string) error{
		"call": call,
		"tell": func(s *ledgerSite, id, text string) error {
			return s.note.Tell(context.Background(), s.App(0).ledgers, id, text)
		},
		"durable message": func(s *ledgerSite, id, text string) error {
			return s.note.SendDurable(context.Background(), s.App(0).ledgers, id, text)
		},
		"call on another goroutine": func(s *ledgerSite, id, text string) (err error) {
			var own sync.WaitGroup
			own.Go(func() { err = call(s, id, text) })
			own.Wait()
			return err
		},
	} {
		for _, always := range []bool{true, false} {
			bubble(t, fmt.Sprint(name, "/in each call: ", always), func(t *testing.T) {
				s := newLedgerSite(t, 1, directtest.Default)
				s.extend(func(c entity.Ctx, text string) (string, error) {
					if c.ID() == "card" {
						_ = reach(s, "a", "by "+text) // an ignored error must not lose it
					} else if always {
						_ = reach(s, "audit", "by "+text)
					}
					return "", nil
				})
				check(s.Restart(0))
				for i := range 5 {
					s.run(fmt.Sprint("w", i), fmt.Sprint("w", i))
				}
				time.Sleep(time.Minute)
				s.run("r", "a", "card")
				time.Sleep(time.Minute)
				equal(t, s.entries("a"), "[r.0 by r.1]")
				equal(t, fmt.Sprint(s.repeated()), map[bool]string{true: "[]", false: "[r.1]"}[always])
			})
		}
	}
}
