//go:build full || acceptance

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
)

// pay sends the text "ring", which failFor lets through, always with the same key.
func (a *app) pay() {
	a.t.Helper()
	a.is(a.add.SendDurable(entity.WithKey(a.t.Context(), "payment"), a.App(0), "a", "ring"), nil)
}

func TestARepeatHasNoEffectWhereverItWaits(t *testing.T) {
	others := func(n int) []string { return slices.Repeat([]string{"x"}, n) }
	outage := func() error { return errOutage }
	for name, scenario := range map[string]func(*app){
		"behind 1,000 messages": func(a *app) {
			a.failFor(2*time.Hour, outage)
			a.pay()
			a.send("a", others(1000)...)
			a.pay()
			time.Sleep(time.Minute)
			a.restartAll(61 * time.Minute)
			time.Sleep(3 * time.Minute) // the key expires
			a.restartAll(time.Hour)
		},
		"sent in the key's last second": func(a *app) {
			a.failFor(65*time.Minute, outage)
			a.pay()
			time.Sleep(time.Hour - time.Second)
			a.send("a", "x")
			a.pay()
			time.Sleep(5 * time.Minute)
		},
		"behind slow messages of its own page": func(a *app) {
			a.failFor(2*time.Hour, func() error { time.Sleep(25 * time.Second); return nil })
			a.pay()
			a.send("a", others(160)...)
			a.pay()
			a.restartAll(time.Second)
			time.Sleep(70 * time.Minute)
		},
		"in a second outage after its original": func(a *app) {
			began := time.Now()
			a.on = func(_ entity.Ctx, text string) error {
				if length, _ := time.ParseDuration(text); time.Since(began) < length {
					return errOutage
				}
				return nil
			}
			a.send("a", "5m")
			a.pay()
			a.send("a", "70m")
			a.pay()
			time.Sleep(70 * time.Minute)
		},
		"for a release that declares its method": func(a *app) {
			a.failFor(time.Minute, outage)
			a.pay()
			a.send("a", "x")
			a.pay()
			time.Sleep(time.Second)
			good := a.typ
			a.typ = entity.Stored[notes]("notes", entity.RetryFor(entity.Forever))
			a.restartAll(time.Second)
			time.Sleep(65 * time.Minute)
			a.typ = good
			a.restartAll(time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(a *app) {
				a.start(1)
				scenario(a)
				time.Sleep(time.Minute)
				payments := func() int { return strings.Count(fmt.Sprint(a.lines("a")), "ring") }
				a.equal([]any{payments(), a.stored(), a.deadLetters()}, "[1 0 []]")
				a.pay() // the key has expired, so this is a new payment
				time.Sleep(time.Second)
				a.equal(payments(), 2)
			}, entity.KeyTTL(time.Hour))
		})
	}
}

func TestAWaitingMessageIsComparedWithACallWhoseReplyIsLarge(t *testing.T) {
	inBubble(t, func(a *app) {
		export := entity.Method(a.typ, "export", func(n *notes, _ entity.Ctx, name string) ([]byte, error) {
			n.Lines = append(n.Lines, name)
			return make([]byte, 500_000), nil
		})
		a.failFor(65*time.Minute, func() error { return errOutage })
		a.start(1)
		keyed := entity.WithKey(a.t.Context(), "k")
		a.is(export.SendDurable(keyed, a.App(0), "a", "report"), nil)
		a.send("a", slices.Repeat([]string{"x"}, 300)...)
		a.is(export.SendDurable(keyed, a.App(0), "a", "report"), nil)
		a.is(export.SendDurable(keyed, a.App(0), "a", "another"), nil)
		time.Sleep(time.Minute)
		a.restartAll(time.Hour)
		time.Sleep(5 * time.Minute)
		a.equal([]int{len(a.lines("a")), a.stored(), len(a.deadLetters())}, "[301 0 1]")
		a.equal(a.deadLetters()[0].Error, entity.ErrKeyReused)
	}, entity.KeyTTL(time.Hour))
}

func TestAnErasureThatIsRetriedWithOneKeyIsComplete(t *testing.T) {
	for name, send := range map[string]func(*app){
		"a waiting message":             func(a *app) { a.send("a", "address") },
		"a message that sends another":  func(a *app) { a.send("a", "forward") },
		"a delayed message that is due": func(a *app) { a.is(a.add.SendAt(a.t.Context(), a.App(0), "a", time.Now(), "address"), nil) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(a *app) {
				end := time.Now().Add(time.Minute)
				a.on = func(c entity.Ctx, text string) error {
					if text == "forward" {
						time.Sleep(time.Second)
						return a.add.Send(c, a.typ.On(c), "a", "address")
					} else if time.Now().Before(end) {
						return errOutage
					}
					return nil
				}
				a.start(1)
				send(a)
				step := entity.WithKey(a.t.Context(), "the key of a step")
				a.is(a.App(0).Erase(step, "a"), deliver.ErrPending)
				time.Sleep(2 * time.Minute)
				a.equal(a.lines("a"), "[address]")
				a.is(a.App(0).Erase(step, "a"), nil)
				a.equal([]any{a.lines("a"), a.stored()}, "[[] 0]")
			})
		})
	}
}

func TestASendAtThatIsRepeatedAfterItsDueTimeHasNoEffect(t *testing.T) {
	inBubble(t, func(a *app) {
		db := &unreadableInbox{slowStore: a.db}
		a.startOn(db)
		keyed, due := entity.WithKey(a.t.Context(), "payment"), time.Now().Add(time.Second)
		a.is(a.add.SendAt(keyed, a.App(0), "a", due, "pay"), nil)
		time.Sleep(58 * time.Minute)
		db.broken.Store(true)
		a.is(a.add.SendAt(a.t.Context(), a.App(0), "b", time.Now(), "due later, but stored earlier"), nil)
		time.Sleep(time.Minute)
		a.is(a.add.SendAt(keyed, a.App(0), "a", due, "pay"), nil)
		time.Sleep(5 * time.Minute)
		db.broken.Store(false)
		time.Sleep(time.Minute)
		a.equal([]any{a.lines("a"), a.stored()}, "[[pay] 0]")
	}, entity.KeyTTL(time.Hour))
}
