package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/manage"
)

var errOutage = fmt.Errorf("the bank is down: %w", entity.ErrTemporary)

// api sends "METHOD PATH FORM" to the management API, and matches the status and the body, which it returns.
func (a *app) api(request, want string) []byte {
	a.t.Helper()
	const token = "0123456789abcdef"
	handler, err := manage.Handler(a.Node(0), manage.Options{Token: token, OpenReads: true})
	a.is(err, nil)
	parts, w := strings.Split(request+" ", " "), httptest.NewRecorder()
	r := httptest.NewRequestWithContext(a.t.Context(), parts[0], parts[1], strings.NewReader(parts[2]))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Authorization", "Bearer "+token)
	handler.ServeHTTP(w, r)
	if got := fmt.Sprint(w.Code, w.Body); !regexp.MustCompile(want).MatchString(got) {
		a.t.Fatalf("%s: got %s, want %s", request, got, want)
	}
	return w.Body.Bytes()
}

// failFor has the method fail for a while, except for the texts "set", which sets a reminder, and "ring".
func (a *app) failFor(d time.Duration, fail func() error) {
	end := time.Now().Add(d)
	a.on = func(c entity.Ctx, text string) error {
		if text == "set" {
			a.add.Remind(c, "r", deliver.After(10*time.Second), "ring")
		} else if text != "ring" && time.Now().Before(end) {
			return fail()
		}
		return nil
	}
}

// sendThroughFaults sends a message every 20 s for 15 minutes, over a move and a crash of all nodes.
func (a *app) sendThroughFaults() (sent []string) {
	for i := range 45 {
		sent = append(sent, fmt.Sprint(i))
		a.send("a", sent[i])
		time.Sleep(20 * time.Second)
		switch i {
		case 5:
			a.api("GET /why?type=notes&id=a", `^200.*wait for the first.*bank is down.*set-aside notes`)
			owner := a.owner("a")
			a.is(a.Leave(owner), nil)
			a.is(a.Restart(owner), nil)
		case 15:
			a.restartAll(time.Second)
		}
	}
	a.equal(a.deadLetters(), "[]")
	return sent
}

func TestARepeatThatWaitsBeyondItsKeyHasNoEffect(t *testing.T) {
	tier.Need(t, tier.Full)
	for name, fail := range map[string]func() error{"outage": func() error { return errOutage }, "panic": func() error { panic("bug") }} {
		t.Run(name, func(t *testing.T) {
			bothPlacements(t, func(a *app) {
				send := func(texts ...string) {
					for _, text := range texts {
						a.is(a.add.SendDurable(entity.WithKey(a.t.Context(), text), a.App(0), "a", text), nil)
					}
				}
				a.failFor(70*time.Minute, fail)
				a.start(1)
				send("ring", "1", "2", "ring", "1")
				time.Sleep(30 * time.Minute)
				send("ring", "3")
				time.Sleep(45 * time.Minute)
				a.equal(a.lines("a"), "[ring 1 2 3]")
				a.equal([]int{a.stored(), len(a.deadLetters())}, "[0 0]")
			}, entity.KeyTTL(time.Hour), entity.RetryFor(entity.Forever))
		})
	}
}

func TestWhyNamesAReminderThatKeepsFailing(t *testing.T) {
	bothPlacements(t, func(a *app) {
		end := time.Now().Add(5 * time.Minute)
		a.on = func(c entity.Ctx, text string) error {
			if text == "set" {
				a.add.Remind(c, "rent", deliver.After(time.Second), "pay")
			} else if time.Now().Before(end) {
				return errOutage
			}
			return nil
		}
		a.start(1)
		a.send("a", "set")
		time.Sleep(time.Minute)
		for time.Now().Before(end) {
			a.api("GET /why", `^200.*rent.*bank is down`)
			a.api("GET /why?type=notes&id=a", `^200.*rent.*bank is down`)
			time.Sleep(7 * time.Second)
		}
		time.Sleep(30 * time.Second)
		a.equal(a.lines("a"), "[set pay]")
		a.equal(inbox.Waits(a.Node(0)), "[]")
	})
}

func TestAChangeWithoutADryRunRefusesOne(t *testing.T) {
	bothPlacements(t, func(a *app) {
		a.failFor(time.Hour, func() error { return errOutage })
		a.start(1)
		a.send("a", "1")
		time.Sleep(time.Second)
		a.api("PUT /inbox?type=notes&id=a operation=SetAside&dryRun=true", `^400.*dryRun`)
		a.api("PUT /inbox?type=notes&id=a operation=SetAside", `^200`)
		letter := fmt.Sprint("PUT /dead-letters/", a.deadLetters()[0].ID)
		a.api(letter+" operation=Discard&dryRun=true", `^400.*dryRun`)
		a.api(letter+"?dryRun=true operation=Discard", `^400.*dryRun`)
		a.equal(len(a.deadLetters()), 1)
	})
}

func TestMessagesOutlastAnOutageInOrder(t *testing.T) {
	tier.Need(t, tier.Full)
	bothPlacements(t, func(a *app) {
		a.failFor(10*time.Minute, func() error { return errOutage })
		a.start(2)
		sent := a.sendThroughFaults()
		a.equal(a.lines("a"), sent)
	})
}

func TestRetryForHoldsMessagesAndRemindersOverABadRelease(t *testing.T) {
	tier.Need(t, tier.Full)
	inBubble(t, func(a *app) {
		a.failFor(10*time.Minute, func() error { panic("the bank is down") })
		a.start(2)
		a.send("b", "set", "pay")
		sent := a.sendThroughFaults()
		a.equal(a.lines("a"), sent)
		a.equal(a.lines("b"), "[set pay ring]")
	}, entity.RetryFor(entity.Forever))
}

func TestWhenAMessageIsGivenUp(t *testing.T) {
	for name, tt := range map[string]struct {
		err     error
		options []entity.Option
		after   time.Duration
	}{
		"outage":               {errOutage, nil, 24 * time.Hour},
		"outage with Attempts": {errOutage, []entity.Option{entity.Attempts(10)}, 51 * time.Second},
		"outage with RetryFor": {errOutage, []entity.Option{entity.RetryFor(5 * time.Minute)}, 5 * time.Minute},
		"timeout":              {context.DeadlineExceeded, nil, 24 * time.Hour},
		"bug":                  {errors.New("bug"), nil, 51 * time.Second},
		"bug with RetryFor":    {errors.New("bug"), []entity.Option{entity.RetryFor(5 * time.Minute)}, 5 * time.Minute},
		"refusal":              {entity.Error("no"), []entity.Option{entity.RetryFor(entity.Forever)}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(a *app) {
				a.failFor(48*time.Hour, func() error { return tt.err })
				a.start(1)
				end := time.Now().Add(tt.after)
				a.send("a", "x", "ring")
				if tt.after > time.Hour {
					a.restartAll(tt.after - 5*time.Minute)
				}
				time.Sleep(time.Until(end) - time.Second)
				a.equal(a.deadLetters(), "[]")
				time.Sleep(32 * time.Second)
				a.equal(a.deadLetters()[0].Error, tt.err)
				a.equal(a.lines("a"), "[ring]")
			}, tt.options...)
		})
	}
}

func TestAnOutageLeavesAllAttemptsForOtherFailures(t *testing.T) {
	inBubble(t, func(a *app) {
		calls := 0
		a.failFor(time.Hour, func() error {
			calls++
			if calls <= 15 {
				return errOutage
			}
			return errors.New("bug")
		})
		a.start(1)
		a.send("a", "x")
		time.Sleep(10 * time.Minute)
		a.equal(a.deadLetters()[0].Attempts, 25)
	})
}

func TestAReminderPassesAWaitingMessageThatAnOperatorSetsAside(t *testing.T) {
	inBubble(t, func(a *app) {
		a.failFor(time.Hour, func() error { return errOutage })
		a.start(1)
		a.send("a", "set", "x", "ring")
		time.Sleep(30 * time.Second)
		a.equal(a.lines("a"), "[set]")
		time.Sleep(32 * time.Second)
		a.equal(a.lines("a"), "[set ring]")
		a.api("GET /why", `^200.*2 durable messages.*bank is down`)
		a.api("PUT /inbox?type=notes operation=SetAside", `^400`)
		a.api("PUT /inbox?type=notes&id=a operation=SetAside", `^200`)
		a.api("PUT /inbox?type=notes&id=a operation=SetAside", `^404`)
		time.Sleep(30 * time.Second)
		a.equal(a.lines("a"), "[set ring ring]")
		a.equal(a.deadLetters()[0].Error, "set aside by an operator: "+errOutage.Error())
	})
}

func TestAReminderThatMeetsTheSameOutageStaysBehindEarlierMessages(t *testing.T) {
	inBubble(t, func(a *app) {
		end := time.Now().Add(5 * time.Minute)
		a.on = func(c entity.Ctx, text string) error {
			if text == "set" {
				a.add.Remind(c, "unpaid", deliver.After(10*time.Second), "lapse")
			} else if time.Now().Before(end) {
				return errOutage
			}
			return nil
		}
		a.start(1)
		a.send("a", "set", "pay")
		time.Sleep(6 * time.Minute)
		a.equal(a.lines("a"), "[set pay lapse]")
	})
}

// The full sizes exceed the entities that a node keeps track of, and those that it works on at once.
func TestWaitingEntitiesDoNotStarveOthers(t *testing.T) {
	for hang, waiting := range map[time.Duration]int{0: 66_000, 25 * time.Second: 9000} {
		if tier.Short() {
			waiting = 50
		}
		inBubble(t, func(a *app) {
			a.failFor(time.Hour, func() error { time.Sleep(hang); return errOutage })
			a.start(1)
			for i := range waiting {
				a.send(fmt.Sprint(i), "x")
			}
			time.Sleep(2*hang + time.Second)
			for i := range 5 {
				a.send(fmt.Sprint("healthy", i), "ring")
				time.Sleep(100 * time.Millisecond)
				a.equal(a.lines(fmt.Sprint("healthy", i)), "[ring]")
				time.Sleep(hang / 5)
			}
			a.equal(a.stored(), waiting)
			a.Kill(0)
		})
	}
}

// A release that cannot decode a message must not let later ones pass it: github.com/rebus-org/Rebus/issues/1067.
func TestTroupesOwnTemporaryErrorsAreOutages(t *testing.T) {
	for name, fail := range map[string]func(entity.Ctx) error{
		"missing Provide": func(c entity.Ctx) error { return entity.Get[error](c) },
		"hanging service": func(c entity.Ctx) error { <-c.Done(); return errors.New("no answer") },
		"missing Join":    func(entity.Ctx) error { return entity.ErrNotJoined },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(a *app) {
				end := time.Now().Add(8 * time.Minute)
				a.on = func(c entity.Ctx, _ string) error {
					if time.Now().Before(end) {
						return fail(c)
					}
					return nil
				}
				a.start(1)
				a.send("a", "1", "2", "3")
				time.Sleep(10 * time.Minute)
				a.equal([]any{a.lines("a"), a.deadLetters()}, "[[1 2 3] []]")
			})
		})
	}
}

func TestADefectInANestedCallIsNoOutage(t *testing.T) {
	for _, callee := range []string{"panics", "", strings.Repeat("long", 5000), "a"} {
		inBubble(t, func(a *app) {
			a.on = func(c entity.Ctx, text string) error {
				switch text {
				case "nested":
					panic("bug")
				case "forward":
					_, err := a.add(entity.Repeatable(c), a.typ.On(c), callee, "nested")
					return errors.New(err.Error())
				}
				return nil
			}
			a.start(1)
			a.send("a", "forward", "next")
			time.Sleep(3 * time.Minute)
			a.equal([]any{a.lines("a"), len(a.deadLetters())}, "[[next] 1]")
		})
	}
}

func TestRetryForHoldsAMessageThatAReleaseCannotRead(t *testing.T) {
	for _, name := range []string{"add", "renamed"} {
		inBubble(t, func(a *app) {
			good, bad := a.typ, entity.Stored[notes]("notes", entity.RetryFor(time.Hour))
			entity.Method(bad, name, func(*notes, entity.Ctx, entity.None) ([]string, error) { return nil, nil })
			a.failFor(time.Minute, func() error { return errOutage })
			a.start(1)
			a.send("a", "1", "2", "3")
			for _, a.typ = range []*entity.Type[notes]{bad, good} {
				a.restartAll(time.Second)
				time.Sleep(3 * time.Minute)
			}
			a.equal(a.lines("a"), "[1 2 3]")
		}, entity.RetryFor(time.Hour))
	}
}

// github.com/dapr/dapr/issues/1867 and github.com/microsoft/service-fabric/issues/388
func TestAReminderThatEndsItselfAfterAnOutageRunsOnce(t *testing.T) {
	for want, end := range map[string]func(entity.Ctx){"[set ring]": func(c entity.Ctx) { c.CancelReminder("r") }, "[]": entity.Ctx.Delete} {
		inBubble(t, func(a *app) {
			mended := time.Now().Add(2 * time.Minute)
			a.on = func(c entity.Ctx, text string) error {
				switch {
				case text == "set":
					a.add.Remind(c, "r", deliver.Every(5*time.Second), "ring")
				case time.Now().Before(mended):
					return errOutage
				default:
					end(c)
				}
				return nil
			}
			a.start(1)
			a.send("a", "set")
			time.Sleep(3 * time.Minute)
			a.restartAll(time.Second)
			time.Sleep(time.Minute)
			a.equal([]any{a.lines("a"), a.stored(), a.deadLetters()}, []any{want, 0, "[]"})
		})
	}
}
