package actor_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/actor/actortest"
)

// A failingSystem has actors that all fail with the same error.
type failingSystem struct {
	*actor.System
	t   *testing.T
	log *journal
}

func newFailingSystem(t *testing.T) failingSystem {
	log := new(journal)
	return failingSystem{actortest.NewSystem(t, actor.Config{Log: slog.New(slog.NewJSONHandler(log, nil))}), t, log}
}

func (s failingSystem) fail(name string, how fault) {
	ref := actortest.Spawn(s.t, s.System, name, on(faulty(actortest.NewProbe[any](s.t))))
	actortest.Tell[any](s.t, ref, how)
	gone(s.t, s.System, ref)
}

// logged returns the number of lines, the failures that they count, and the actors that they name.
func (s failingSystem) logged() (lines, failures int, named []string) {
	for _, text := range s.log.lines() {
		var line struct {
			Msg, Actor string
			More       int
			Others     []string
		}
		if err := json.Unmarshal([]byte(text), &line); err != nil {
			s.t.Fatal(err)
		}
		if line.Msg == "actor failed" {
			lines, failures, named = lines+1, failures+1+line.More, append(append(named, line.Actor), line.Others...)
		}
	}
	return lines, failures, named
}

func TestActorsThatFailWithTheSameErrorAreEachLogged(t *testing.T) {
	bubble(t, func(t *testing.T) {
		sys := newFailingSystem(t)
		sys.fail("mailer", fault{})
		time.Sleep(5 * time.Second)
		sys.fail("billing", fault{})
		if _, failures, named := sys.logged(); failures != 2 || !slices.Equal(named, []string{"/mailer", "/billing"}) {
			t.Errorf("the log counts %d failures of %q, want those of mailer and billing", failures, named)
		}
	})
}

func TestTheCountsOfThrottledFailuresAddUp(t *testing.T) {
	for name, c := range map[string]struct {
		actors       int
		gap          time.Duration
		how          fault
		stops        bool
		lines, named int
	}{
		"50 at once":        {actors: 50, lines: 11, named: 50},
		"before a stop":     {actors: 50, stops: true, lines: 11, named: 50},
		"1,000 at once":     {actors: 1000, lines: 11, named: 111},
		"for half a minute": {actors: 300, gap: 99 * time.Millisecond, lines: 31, named: 300},
		"panics":            {actors: 150, how: fault{panics: true}, lines: 101, named: 150},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				sys := newFailingSystem(t)
				for i := range c.actors {
					sys.fail(fmt.Sprint("worker-", i), c.how)
					time.Sleep(c.gap)
				}
				if !c.stops {
					time.Sleep(11 * time.Second)
				} else if err := sys.Stop(t.Context()); err != nil {
					t.Fatal(err)
				}
				lines, failures, named := sys.logged()
				slices.Sort(named)
				if distinct := len(slices.Compact(named)); lines > c.lines || failures != c.actors || distinct != c.named {
					t.Errorf("%d lines count %d failures and name %d actors; want at most %d, %d and %d", lines, failures, distinct, c.lines, c.actors, c.named)
				}
			})
		})
	}
}
