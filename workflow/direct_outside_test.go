package workflow_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/directtest"
	"github.com/troupe-go/troupe/store"
)

// In these tests the method has qualified, and only the ledger "card" reaches outside it.

func TestAnOutsideServiceGetsOneKeyThroughACrash(t *testing.T) {
	bubble(t, "before the method's commit", func(t *testing.T) {
		s := newLedgerSite(t, 1, directtest.Default)
		var keys sync.Map
		var charges atomic.Int64
		charged := make(chan struct{}, 2)
		s.extend(func(c entity.Ctx, _ string) (string, error) {
			if c.ID() == "card" {
				if _, known := keys.LoadOrStore(c.Key("charge"), true); !known {
					charges.Add(1)
					charged <- struct{}{}
				}
				time.Sleep(10 * time.Millisecond)
			}
			return "", nil
		})
		s.db.fault.Store(new(func(commit func() error) error {
			if !s.Running(0) {
				return store.ErrUnknown
			}
			return commit()
		}))
		runs := s.App(0).runs
		go func() { _ = runs.Start(t.Context(), "r", []string{"a", "card"}) }()
		<-charged
		s.Kill(0)
		time.Sleep(time.Minute)
		check(s.Restart(0))
		s.run("r", "a", "card")
		equal(t, charges.Load(), 1)
	})
}

func TestAnOutsideEffectFollowsOnlyCommittedResults(t *testing.T) {
	for name, reach := range map[string]func(entity.Ctx) error{
		"with a key": func(c entity.Ctx) error { c.Key("charge"); return nil }, //nolint:unparam // the table fixes its signature
		"after Err":  entity.Ctx.Err,
		"with a derived context": func(c entity.Ctx) error {
			ctx, cancel := context.WithTimeout(c, time.Second)
			defer cancel()
			return ctx.Err()
		},
	} {
		bubble(t, name, func(t *testing.T) {
			s := newLedgerSite(t, 3, directtest.Default)
			var soldOut atomic.Bool
			var charges atomic.Int64
			s.extend(func(c entity.Ctx, text string) (string, error) {
				switch {
				case text == "sold out":
					soldOut.Store(true)
				case c.ID() == "a" && soldOut.Load():
					return "", errBlotted
				case c.ID() == "card":
					if err := reach(c); err != nil {
						return "", err
					}
					charges.Add(1)
					check(s.write.SendDurable(t.Context(), s.App(0).ledgers, "a", "sold out"))
				}
				return "", nil
			})
			if got := s.run("r", "a", "card"); strings.Contains(got, "refused") || charges.Load() != 1 {
				t.Errorf("the card was charged %d times after the first call had succeeded, and the run has seen %s", charges.Load(), got)
			}
		})
	}
}

func TestANestedCallWithAnotherContextIsAppliedOnce(t *testing.T) {
	for _, always := range []bool{true, false} {
		bubble(t, fmt.Sprint("in each call: ", always), func(t *testing.T) {
			s := newLedgerSite(t, 1, directtest.Default)
			s.extend(func(c entity.Ctx, text string) (_ string, err error) {
				if c.ID() == "card" {
					_, err = s.note(context.Background(), s.ledgers.On(c), "a", "by "+text)
				} else if always {
					_, err = s.note(context.Background(), s.ledgers.On(c), "audit", "by "+text)
				}
				return "", err
			})
			check(s.Restart(0))
			for i := range 5 {
				s.run(fmt.Sprint("w", i), fmt.Sprint("w", i))
			}
			s.run("r", "a", "card")
			equal(t, s.entries("a"), "[r.0 by r.1]")
			equal(t, fmt.Sprint(s.repeated()), map[bool]string{true: "[]", false: "[r.1]"}[always])
		})
	}
}
