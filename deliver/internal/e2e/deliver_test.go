package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/wire"
)

var seeds = flag.Int("seeds", tier.Size(1, 3), "number of random fault schedules")

func seedCount() uint64 {
	if testing.Short() {
		return 1
	}
	return uint64(*seeds)
}

// Each text enters at a random node and is forwarded through the outbox to a second entity.
func TestOnceAndInOrderUnderFaults(t *testing.T) {
	for seed := range seedCount() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bothPlacements(t, func(a *app) {
				a.sharding.Mailbox, a.sharding.Idle = 4+int(seed%2)*1000, 3*time.Second
				a.on = a.forwardUnreliably()
				a.start(3)
				var senders sync.WaitGroup
				var stop atomic.Bool
				sent := make([][]string, 4)
				for id := range sent {
					senders.Go(func() { sent[id] = a.sendUntil(&stop, fmt.Sprint(id), rand.New(rand.NewPCG(seed, uint64(id)))) })
				}
				defer stop.Store(true)
				a.injectFaults(rand.New(rand.NewPCG(seed, 99)))
				stop.Store(true)
				senders.Wait()
				a.restartAll(0)
				time.Sleep(time.Minute)
				a.equal([]int{a.stored(), len(a.deadLetters())}, "[0 0]")
				for id, want := range sent {
					a.equal(a.lines(fmt.Sprint(id)), want)
					a.equal(a.lines(fmt.Sprint("copy", id)), want)
				}
			})
		})
	}
}

func (a *app) forwardUnreliably() func(entity.Ctx, string) error {
	var tried sync.Map
	return func(c entity.Ctx, text string) (err error) {
		time.Sleep(100 * time.Millisecond)
		if !strings.HasPrefix(c.ID(), "copy") {
			err = a.add.Send(c, a.typ.On(c), "copy"+c.ID(), text)
		}
		switch _, again := tried.LoadOrStore(c.ID()+"/"+text, true); {
		case !again && strings.HasSuffix(text, "3"):
			panic("bug")
		case !again && strings.HasSuffix(text, "7"):
			return errors.New("service unavailable")
		}
		return err
	}
}

func (a *app) sendUntil(stop *atomic.Bool, id string, random *rand.Rand) (sent []string) {
	for !stop.Load() {
		text := fmt.Sprint(len(sent))
		for a.add.SendDurable(entity.WithKey(a.t.Context(), text), a.App(random.IntN(3)), id, text) != nil && !a.t.Failed() {
			time.Sleep(100 * time.Millisecond)
		}
		if sent = append(sent, text); random.IntN(8) == 0 {
			time.Sleep(3 * time.Second)
		}
	}
	return sent
}

func (a *app) injectFaults(random *rand.Rand) {
	for _, fault := range random.Perm(5) {
		time.Sleep(time.Duration(random.IntN(4000)) * time.Millisecond)
		switch i := random.IntN(3); fault {
		case 0:
			a.Kill(i)
		case 1:
			a.is(a.Leave(i), nil)
		case 2:
			a.Partition(i)
			time.Sleep(30 * time.Second)
			a.Kill(i)
			a.Heal()
		default:
			a.db.Set([]storetest.Fault{storetest.LoseAnswer, storetest.LoseRequest}[fault%2])
			time.Sleep(4 * time.Second)
			a.db.Set(storetest.None)
		}
		for i := range 3 {
			if !a.Running(i) {
				a.is(a.Restart(i), nil)
			}
		}
	}
}

func TestOwnerIsWokenWithoutPolling(t *testing.T) {
	bothPlacements(t, func(a *app) {
		a.start(3)
		for i := range 24 {
			began := time.Now()
			_, err := a.add.CallDurable(a.t.Context(), a.App(i%3), fmt.Sprint(i), "x")
			a.is(err, nil)
			a.equal(time.Since(began) < 100*time.Millisecond, true)
		}
	})
}

func TestKeyReturnsTheStoredReply(t *testing.T) {
	const errNo = entity.Error("no")
	inBubble(t, func(a *app) {
		a.on = func(_ entity.Ctx, text string) error { return map[string]error{"bad": errNo}[text] }
		a.start(2)
		for i := range 2 {
			n, err := a.add.CallDurable(entity.WithKey(a.t.Context(), "k"), a.App(i), "a", "x")
			a.equal([]any{n, err}, "[1 <nil>]")
			_, err = a.add.CallDurable(entity.WithKey(a.t.Context(), "k"), a.App(i), "a", "y")
			a.is(err, entity.ErrKeyReused)
			_, err = a.add.CallDurable(a.t.Context(), a.App(i), "a", "bad")
			a.is(err, errNo)
			a.restartAll(0)
		}
		n, err := a.add(entity.WithKey(a.t.Context(), "k"), a.App(0), "a", "x")
		a.equal([]any{n, err, a.lines("a"), a.stored(), len(a.deadLetters())}, "[1 <nil> [x] 0 0]")
	})
}

func TestAskSurvivesACrashBetweenCommitAndReply(t *testing.T) {
	inBubble(t, func(a *app) {
		a.start(3)
		owner := a.owner("a")
		a.db.committed.Store(new(func() { a.Kill(owner) }))
		n, err := a.add.CallDurable(a.t.Context(), a.App((owner+1)%3), "a", "x")
		a.equal([]any{n, err, a.stored()}, "[1 <nil> 0]")
	})
}

func TestPoisonMessageBecomesADeadLetter(t *testing.T) {
	inBubble(t, func(a *app) {
		var fixed atomic.Bool
		a.on = func(_ entity.Ctx, text string) error {
			if text == "poison" && !fixed.Load() {
				panic("bug\x00\xff")
			}
			return map[string]error{"rejected": entity.Error("closed")}[text]
		}
		a.sharding.Shards = 1
		a.start(2)
		a.send("a", "1", "poison", "rejected", "2")
		a.send("b", "other")
		time.Sleep(time.Second)
		a.equal([]any{a.lines("a"), a.lines("b")}, "[[1] [other]]")
		time.Sleep(time.Minute)
		letters := a.deadLetters()
		a.equal([]any{a.lines("a"), letters[0].Attempts, letters[0].Error, letters[1].Attempts}, "[[1 2] 10 panic: bug\uFFFD\uFFFD 1]")
		a.equal(inbox.Waits(a.Node(1))[0].What, inbox.WaitDeadLetter)

		fixed.Store(true)
		a.is(deliver.Retry(a.t.Context(), a.Node(1), letters[0].ID), nil)
		a.is(deliver.Discard(a.t.Context(), a.Node(1), letters[1].ID), nil)
		a.is(deliver.Retry(a.t.Context(), a.Node(1), letters[0].ID), deliver.ErrNoDeadLetter)
		time.Sleep(10 * time.Second)
		a.equal([]any{a.lines("a"), inbox.Waits(a.Node(0))}, "[[1 2 poison] []]")
	})
}

func TestBacklogIsBoundedAndVisible(t *testing.T) {
	inBubble(t, func(a *app) {
		a.on = func(c entity.Ctx, text string) error {
			if text == "forward" {
				return a.add.Send(c, a.typ.On(c), "slow", "forwarded")
			}
			time.Sleep(10 * time.Second)
			return nil
		}
		a.start(2)
		a.send("slow", "1", "2")
		ctx, cancel := context.WithTimeout(a.t.Context(), 2*time.Second)
		defer cancel()
		_, err := a.add.CallDurable(ctx, a.App(0), "slow", "3")
		a.is(err, deliver.ErrPending)
		a.is(a.add.SendDurable(a.t.Context(), a.App(1), "slow", "4"), deliver.ErrBacklog)
		a.equal(deliver.Backlogs(a.Node(1))[0].Pending, 3)
		_, err = a.add(a.t.Context(), a.App(0), "other", "forward")
		a.is(err, deliver.ErrBacklog)
		a.send("other", "forward") // retried until there is room
		time.Sleep(time.Minute)
		a.equal([]any{a.lines("slow"), a.lines("other")}, "[[1 2 3 forwarded] [forward]]")
	}, entity.Backlog(3))
}

func TestSlowRecipientCausesNoDeadLetters(t *testing.T) {
	tier.Need(t, tier.Full)
	inBubble(t, func(a *app) {
		a.on = func(c entity.Ctx, text string) error {
			if c.ID() == "slow" {
				time.Sleep(20 * time.Second)
			} else if text != "local" {
				return a.add.Send(c, a.typ.On(c), "slow", text)
			}
			return nil
		}
		a.start(2)
		a.send("slow", "1")
		a.send("burst", "2", "3", "4")
		a.send("burst2", "5", "6", "7")
		a.send("burst3", "8", "9")
		time.Sleep(3 * time.Second)
		a.send("sender", "x", "local", "y")
		time.Sleep(10 * time.Minute)
		a.equal([]any{a.lines("sender"), len(a.lines("slow")), len(a.deadLetters())}, "[[x local y] 11 0]")
	}, entity.Backlog(4))
}

func TestCycleOfFullInboxesEnds(t *testing.T) {
	tier.Need(t, tier.Full)
	inBubble(t, func(a *app) {
		a.on = func(c entity.Ctx, text string) error {
			if text == "done" {
				return nil
			}
			time.Sleep(5 * time.Second) // until a scan has seen both backlogs
			return a.add.Send(c, a.typ.On(c), text, "done")
		}
		a.start(1)
		a.send("a", "b")
		a.send("b", "a")
		time.Sleep(time.Minute)
		a.equal(strings.Contains(inbox.Waits(a.Node(0))[0].Why, "backlog"), true)
		time.Sleep(time.Hour)
		a.equal([]any{a.stored(), len(a.deadLetters()) > 0}, "[0 true]")
	}, entity.Backlog(1), entity.Attempts(2))
}

func TestInvalidSendsStoreNothing(t *testing.T) {
	inBubble(t, func(a *app) {
		a.on = func(c entity.Ctx, text string) error {
			_ = a.add.Send(c, a.typ.On(c), "valid", text)
			_ = a.add.Send(c, a.typ.On(c), "", text) // fails the method even though it is ignored
			return nil
		}
		a.start(1)
		ctx, long := a.t.Context(), strings.Repeat("x", driver.MaxValue)
		a.is(a.add.SendDurable(ctx, a.App(0), long, "x"), store.ErrBadArgument)
		a.is(a.add.SendDurable(ctx, a.App(0), "a", long), store.ErrBadArgument)
		a.is(a.add.SendDurable(entity.WithKey(ctx, long), a.App(0), "a", "x"), store.ErrBadArgument)
		a.is(a.add.SendDurable(ctx, nil, "a", "x"), entity.ErrNotJoined)
		_, err := a.add(ctx, a.App(0), "a", "x")
		a.is(err, store.ErrBadArgument)
		a.equal([]any{a.stored(), a.lines("a"), a.lines("valid")}, "[0 [] []]")
	})
}

func TestPER10UnknownMessagesBlockNothing(t *testing.T) {
	inBubble(t, func(a *app) {
		a.start(2)
		later := entity.Stored[notes]("later")
		op := entity.Method(later, "op", func(*notes, entity.Ctx, int) (int, error) { return 0, nil })
		proxy, err := later.Join(a.Node(1), entity.Sharding{Role: "not-deployed"})
		a.is(err, nil)
		a.is(op.SendDurable(a.t.Context(), proxy, "x", 1), nil)
		a.is(a.db.Enqueue(a.t.Context(), driver.MessageBatch{
			TypeID: driver.TypeID{Cluster: "troupe", Type: "notes"}, Writer: "newer version", Number: 1, Limit: driver.Backlog{Messages: 1, Bytes: 100},
			Messages: []driver.Message{{Type: "notes", Entity: "a", Data: []byte("\x03new")}},
		}), nil)
		for i := range 2 {
			_, err := a.add.CallDurable(a.t.Context(), a.App(i), "b", "x")
			a.is(errors.Join(err, a.Restart(i)), nil)
		}
		time.Sleep(time.Minute)
		a.equal(inbox.Waits(a.Node(0))[0].Why, `1 durable messages of type "later" are pending; the oldest is for "x": "the type is not joined on this node"`)
		a.equal(strings.Contains(a.deadLetters()[0].Error, "new"), true)
		for i := range 2 {
			_, err = later.Join(a.Node(i))
			a.is(err, nil)
		}
		a.equal(strings.Contains(fmt.Sprint(inbox.Waits(a.Node(0))), "not joined"), false) // before the next scan
		time.Sleep(30 * time.Second)
		a.equal([]int{a.stored(), len(a.deadLetters())}, "[0 1]")
	})
}

func TestPER11UnencodableReply(t *testing.T) {
	inBubble(t, func(a *app) {
		root := entity.Method(a.typ, "root", func(_ *notes, _ entity.Ctx, x float64) (float64, error) { return math.Sqrt(x), nil })
		a.start(2)
		remote := a.App(1 - a.owner("a"))
		var all sync.WaitGroup
		errs := make([]error, 101)
		for i := range errs {
			all.Go(func() { _, errs[i] = root.CallDurable(a.t.Context(), remote, "a", float64(i-1)) })
		}
		all.Wait()
		a.is(errs[0], wire.ErrUnencodable) // JSON has no NaN
		a.equal([]any{errors.Join(errs[1:]...), a.stored(), len(a.deadLetters())}, "[<nil> 0 0]")
	}, entity.Codec(wire.JSON))
}

func TestIdleNodeMakesOneQueryASecond(t *testing.T) {
	inBubble(t, func(a *app) {
		a.sharding.Shards = 1000
		a.start(1)
		for i := range 500 {
			a.is(a.add.SendAt(a.t.Context(), a.App(0), fmt.Sprint(i), time.Now().Add(time.Hour), "x"), nil)
		}
		a.db.queries.Store(0)
		time.Sleep(time.Minute)
		a.equal(a.db.queries.Load() <= 61, true)
	})
}

func TestClientTimeoutLimitsDurableMessages(t *testing.T) {
	inBubble(t, func(a *app) {
		const timeout = 200 * time.Millisecond
		a.db.enqueueTime = time.Second
		a.on = func(entity.Ctx, string) error { time.Sleep(time.Second); return nil } // a quick call needs no Enqueue
		a.start(1)
		ctx, client := a.t.Context(), a.App(0).WithTimeout(timeout)
		for _, send := range []func() error{
			func() error { return a.add.SendDurable(ctx, client, "a", "x") },
			func() error { return a.add.SendAt(ctx, client, "a", time.Now(), "x") },
			func() error { _, err := a.add.CallDurable(ctx, client, "a", "x"); return err },
		} {
			began := time.Now()
			a.is(send(), context.DeadlineExceeded)
			a.equal(time.Since(began), timeout)
		}
	})
}
