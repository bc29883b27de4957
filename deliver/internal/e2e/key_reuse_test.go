//go:build full || acceptance

package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// withHourlyKeys runs f on one node whose keys last an hour. ctx has the key "rent".
func withHourlyKeys(t *testing.T, f func(ctx context.Context, a *app)) {
	for name, codec := range map[string]wire.Codec{"memory": wire.JSON, "encrypted": saltedCodec{wire.JSON}, "sqlite": wire.JSON} {
		t.Run(name, func(t *testing.T) {
			var awaitFounding func()
			if name == "sqlite" {
				tier.Need(t, tier.Long)
				awaitFounding = realPause(t, 500*time.Millisecond)
			}
			inBubble(t, func(a *app) {
				var db store.Store = a.db
				if name == "sqlite" {
					file, err := sqlite.Open(a.t.Context(), sqlite.Config{Path: filepath.Join(a.t.TempDir(), "db")})
					a.is(err, nil)
					a.t.Cleanup(func() { a.is(file.Close(), nil) })
					db = file
				}
				a.awaitFounding = awaitFounding
				a.startOn(db)
				f(entity.WithKey(a.t.Context(), "rent"), a)
			}, entity.KeyTTL(time.Hour), entity.Codec(codec))
		})
	}
}

// realPause returns a function with which a bubble can wait in real time. Call it outside the bubble.
func realPause(t *testing.T, d time.Duration) func() {
	begin, end := make(chan struct{}), make(chan struct{})
	go func() {
		for {
			select {
			case <-begin:
				time.Sleep(d)
				end <- struct{}{}
			case <-t.Context().Done():
				return
			}
		}
	}()
	return func() {
		begin <- struct{}{}
		<-end
	}
}

// skip lets time pass cheaply. The node runs at both ends, long enough for a cleanup.
func (a *app) skip(d time.Duration) {
	end := time.Now().Add(d)
	time.Sleep(time.Second)
	if a.awaitFounding != nil {
		a.awaitFounding()
	}
	a.is(a.Node(0).Leave(a.t.Context()), nil) // the leases of SQLite would expire in real time
	a.restartAll(d - 4*time.Minute)
	time.Sleep(time.Until(end))
}

// rejectOnce makes a dead letter of the first message with a text.
func (a *app) rejectOnce(text string) {
	next, rejected := a.on, false
	a.on = func(c entity.Ctx, got string) error {
		if got != text || rejected {
			return next(c, got)
		}
		rejected = true
		return entity.Error("declined")
	}
}

func TestAJobThatReusesItsKeyIsPaidBesideADeadLetter(t *testing.T) {
	withHourlyKeys(t, func(ctx context.Context, a *app) {
		a.rejectOnce("send")
		a.is(a.add.SendDurable(ctx, a.App(0), "a", "send"), nil)
		for i, how := range []string{"send", "send", "call", "durable", "send"} {
			a.skip(70 * time.Minute)
			for range 3 { // the job retries
				paid, err := i+1, error(nil)
				switch how {
				case "send":
					err = a.add.SendDurable(ctx, a.App(0), "a", how)
				case "call":
					paid, err = a.add(ctx, a.App(0), "a", how)
				case "durable":
					paid, err = a.add.CallDurable(ctx, a.App(0), "a", how)
				}
				a.equal([]any{how, paid, err}, []any{how, i + 1, nil})
			}
		}
		a.skip(30 * time.Hour)
		a.retryDeadLetter()
		a.equal([]any{a.lines("a"), a.deadLetters()}, "[[send send call durable send] []]")
	})
}

func TestAFailedLaterOccurrenceOfAKeyIsPaidByItsRetry(t *testing.T) {
	withHourlyKeys(t, func(ctx context.Context, a *app) {
		a.rejectOnce("february")
		a.is(a.add.SendDurable(ctx, a.App(0), "a", "january"), nil)
		a.skip(time.Hour - time.Second)
		a.is(a.add.SendDurable(ctx, a.App(0), "a", "january"), nil)
		time.Sleep(32 * time.Second) // the key has a grace of 30 s
		a.is(a.add.SendDurable(ctx, a.App(0), "a", "february"), nil)
		a.skip(5 * time.Hour)
		a.retryDeadLetter()
		a.equal([]any{a.lines("a"), a.deadLetters()}, "[[january february] []]")
	})
}

func TestARenewalSendsTheNextWithItsOwnKey(t *testing.T) {
	for _, period := range []time.Duration{time.Hour, 30 * 24 * time.Hour} {
		withHourlyKeys(t, func(ctx context.Context, a *app) {
			a.on = func(c entity.Ctx, text string) error {
				for range 2 { // the second is a duplicate of the first
					if err := a.add.SendAt(entity.WithKey(c, "rent"), a.typ.On(c), "a", time.Now().Add(period), text+"i"); err != nil {
						return err
					}
				}
				return nil
			}
			a.is(a.add.SendDurable(ctx, a.App(0), "a", "i"), nil)
			for range 3 {
				a.skip(period + 10*time.Second)
			}
			a.equal([]any{a.lines("a"), a.deadLetters()}, "[[i ii iii iiii] []]")
		})
	}
}

func TestAChainOfRenewalsGoesOnWhenItsDeadLetterIsRetried(t *testing.T) {
	withHourlyKeys(t, func(ctx context.Context, a *app) {
		a.on = func(c entity.Ctx, text string) error {
			return a.add.SendAt(entity.WithKey(c, "rent"), a.typ.On(c), "a", time.Now().Add(2*time.Hour), text+"i")
		}
		a.rejectOnce("ii")
		a.is(a.add.SendDurable(ctx, a.App(0), "a", "i"), nil)
		a.skip(9 * time.Hour)
		a.retryDeadLetter()
		a.skip(3 * time.Hour)
		a.equal([]any{a.lines("a"), a.deadLetters()}, "[[i ii iii] []]")
	})
}

func TestAMessageThatIsDueAfterItsKeyExpiresWaitsForADecision(t *testing.T) {
	withHourlyKeys(t, func(ctx context.Context, a *app) {
		for _, delay := range []time.Duration{0, 59 * time.Minute, 61 * time.Minute, 3 * time.Hour} {
			a.is(a.add.SendAt(ctx, a.App(0), "a", time.Now().Add(delay), "pay"), nil)
		}
		a.skip(4 * time.Hour)
		bulk, err := inbox.Of(a.Node(0)).RemoveMany(ctx, inbox.Bulk{Retry: true})
		a.equal([]any{a.lines("a"), bulk.Done, bulk.Kept, err}, "[[pay] 0 2 <nil>]")
		a.equal(strings.Contains(a.deadLetters()[0].Error, "retry it by its ID"), true)
		a.retryDeadLetter()
		a.retryDeadLetter()
		a.equal([]any{a.lines("a"), a.deadLetters()}, "[[pay pay pay] []]")
	})
}

func TestACallThatWaitsInItsMailboxBeyondTheExpiryStaysADuplicate(t *testing.T) {
	withHourlyKeys(t, func(ctx context.Context, a *app) {
		a.on = func(_ entity.Ctx, text string) error {
			time.Sleep(map[string]time.Duration{"slow": 25 * time.Second}[text])
			return nil
		}
		a.rejectOnce("pay")
		for range 2 {
			a.is(a.add.SendDurable(ctx, a.App(0), "a", "pay"), nil)
		}
		a.skip(time.Hour - time.Second)
		for range 3 {
			a.is(a.add.Tell(a.t.Context(), a.App(0), "a", "slow"), nil)
		}
		paid, err := a.add(ctx, a.App(0).WithTimeout(time.Hour), "a", "pay")
		a.equal([]any{paid, err}, "[1 <nil>]")
	})
}

// An unstampedInbox stores messages as release 0.8.0 does.
type unstampedInbox struct{ *slowStore }

func (s unstampedInbox) Enqueue(ctx context.Context, b driver.MessageBatch) error {
	for i := range b.Messages {
		b.Messages[i].Metadata = ""
	}
	return s.slowStore.Enqueue(ctx, b)
}

func TestALateRetryOfAnOlderReleasesDeadLetterStaysADuplicate(t *testing.T) {
	inBubble(t, func(a *app) {
		a.startOn(unstampedInbox{a.db})
		a.payAfterABadRelease()
		a.skip(50 * time.Hour)
		a.retryDeadLetter()
		a.equal([]any{a.lines("a"), a.deadLetters()}, "[[ring] []]")
	})
}

func TestInterceptorsSeeOnlyTheirOwnMetadataOnAKeyedMessage(t *testing.T) {
	inBubble(t, func(a *app) {
		seen := make(chan string, 1)
		tenant := intercept.Interceptor{
			Send: func(_ context.Context, m intercept.Message) func(error) { m.Metadata["tenant"] = "a;b"; return nil },
			Handle: func(ctx context.Context, m intercept.Message) (context.Context, func(error)) {
				seen <- fmt.Sprint(m.Metadata)
				return ctx, nil
			},
		}
		a.Cluster = troupetest.New(a.t, 1, func(n *troupe.Node) (*entity.Client[notes], error) { return a.typ.Join(n, a.sharding) },
			func(_ int, c *troupe.Config) { c.Store, c.Interceptors = a.db, []intercept.Interceptor{tenant} })
		a.pay()
		a.equal(<-seen, "map[tenant:a;b]")
	})
}
