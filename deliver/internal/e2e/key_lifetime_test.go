//go:build full || acceptance

package e2e

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// A saltedCodec never returns the same bytes twice, like one that encrypts.
type saltedCodec struct{ wire.Codec }

func (c saltedCodec) Append(dst []byte, v any) ([]byte, error) {
	return c.Codec.Append(append(dst, rand.Text()[:16]...), v)
}

func (c saltedCodec) Decode(data []byte, into any) error {
	return c.Codec.Decode(data[min(16, len(data)):], into)
}

// payAfterABadRelease leaves a dead letter of a payment that has succeeded since.
func (a *app) payAfterABadRelease() {
	mended, next := time.Now().Add(2*time.Minute), a.on
	a.on = func(c entity.Ctx, text string) error {
		if time.Now().Before(mended) {
			panic("bug")
		}
		return next(c, text)
	}
	a.pay()
	time.Sleep(time.Until(mended))
	a.pay()
}

func (a *app) retryDeadLetter() {
	a.is(deliver.Retry(a.t.Context(), a.Node(0), a.deadLetters()[0].ID), nil)
	time.Sleep(2 * time.Minute)
}

func TestADeadLetterKeepsItsKeyAndNoOther(t *testing.T) {
	for name, codec := range map[string]wire.Codec{"plain": wire.JSON, "encrypted": saltedCodec{wire.JSON}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(a *app) {
				a.start(1)
				a.payAfterABadRelease()
				for range 2 {
					a.is(a.add.SendDurable(entity.WithKey(a.t.Context(), "daily"), a.App(0), "a", "fee"), nil)
					time.Sleep(time.Second)
					a.restartAll(25 * time.Hour)
					time.Sleep(3 * time.Minute)
				}
				a.retryDeadLetter()
				a.equal([]any{a.lines("a"), a.stored(), a.deadLetters()}, "[[ring fee fee] 0 []]")
			}, entity.Codec(codec))
		})
	}
}

func TestAPlainSendIsARepeatIfItIsSentBeforeItsKeyExpires(t *testing.T) {
	inBubble(t, func(a *app) {
		a.start(2)
		a.on = func(_ entity.Ctx, text string) error {
			if text == "slow" {
				time.Sleep(4 * time.Second)
			}
			return nil
		}
		a.payAfterABadRelease()
		send := func(node int, key, text string) {
			a.is(a.add.Tell(entity.WithKey(a.t.Context(), key), a.App(node), "a", text), nil)
		}
		payments := func() int { return strings.Count(fmt.Sprint(a.lines("a")), "ring") }
		time.Sleep(time.Hour - 5*time.Second)
		for range 15 {
			send(a.Size()-1, "", "slow")
		}
		time.Sleep(time.Second)
		send(0, "payment", "ring")
		send(1, "payment", "ring")
		time.Sleep(2 * time.Minute)
		a.equal(payments(), 1)
		send(1-a.owner("a"), "payment", "ring")
		time.Sleep(time.Second)
		a.equal(payments(), 2)
	}, entity.KeyTTL(time.Hour))
}

func TestASendAtThatIsRepeatedWithALaterTimeHasNoEffect(t *testing.T) {
	inBubble(t, func(a *app) {
		a.start(1)
		for _, delay := range []time.Duration{time.Second, 72 * time.Hour} {
			a.is(a.add.SendAt(entity.WithKey(a.t.Context(), "payment"), a.App(0), "a", time.Now().Add(delay), "pay"), nil)
		}
		for range 3 {
			time.Sleep(3 * time.Minute)
			a.restartAll(36 * time.Hour)
		}
		a.equal([]any{a.lines("a"), a.stored()}, "[[pay] 0]")
	})
}

func TestARepeatHasNoEffectIfAnotherNodeDeletesExpiredKeysFirst(t *testing.T) {
	inBubble(t, func(a *app) {
		db := &unreadableInbox{slowStore: a.db}
		a.startOn(db)
		a.pay()
		time.Sleep(time.Second)
		db.broken.Store(true)
		a.pay()
		a.Kill(0)
		time.Sleep(70 * time.Minute)
		_, err := a.db.ExpireResults(a.t.Context(), 100)
		a.is(err, nil)
		db.broken.Store(false)
		a.is(a.Restart(0), nil)
		time.Sleep(time.Minute)
		a.equal([]any{a.lines("a"), a.stored()}, "[[ring] 0]")
	}, entity.KeyTTL(time.Hour))
}

// A clockStore is a custom store whose results expire whatever messages wait.
type clockStore struct{ *unreadableInbox }

func (clockStore) Capabilities() driver.Capabilities { return driver.Capabilities{} }

func (s clockStore) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	found, err := s.unreadableInbox.Load(ctx, r, queries)
	for i, h := range found {
		found[i] = driver.History{Head: h.Head, Snapshot: h.Snapshot, Events: h.Events}
	}
	return found, err
}

// Commit renames the results, so that the memory store does not know them as those of keys.
func (s clockStore) Commit(ctx context.Context, b driver.Batch) error {
	for _, w := range b.Writes {
		for i := range w.Results {
			w.Results[i].Key = strings.ToUpper(w.Results[i].Key)
		}
	}
	return s.unreadableInbox.Commit(ctx, b)
}

func (s clockStore) Results(ctx context.Context, r driver.TypeID, ids []driver.ResultQuery) ([]driver.Result, error) {
	for i := range ids {
		ids[i].Key = strings.ToUpper(ids[i].Key)
	}
	return s.unreadableInbox.Results(ctx, r, ids)
}

func TestAStoreThatExpiresKeysByTheClockDoesNotPayTwice(t *testing.T) {
	for wait, letters := range map[time.Duration]int{55 * time.Minute: 0, 3 * time.Hour: 1} {
		inBubble(t, func(a *app) {
			db := clockStore{&unreadableInbox{slowStore: a.db}}
			a.startOn(db)
			a.pay()
			time.Sleep(time.Second)
			a.restartAll(59 * time.Minute)
			db.broken.Store(true)
			a.pay()
			a.Kill(0)
			time.Sleep(wait)
			_, err := db.ExpireResults(a.t.Context(), 100)
			a.is(err, nil)
			db.broken.Store(false)
			a.is(a.Restart(0), nil)
			time.Sleep(time.Minute)
			a.equal([]any{a.lines("a"), a.stored(), len(a.deadLetters())}, []any{"[ring]", 0, letters})
		}, entity.KeyTTL(time.Hour))
	}
}

func TestALongSendAtRunsWithAWarningIfItsKeyMayHaveExpired(t *testing.T) {
	inBubble(t, func(a *app) {
		path := filepath.Join(t.TempDir(), "log")
		log, err := os.Create(path)
		a.is(err, nil)
		defer log.Close()
		a.Cluster = troupetest.New(a.t, 1, func(n *troupe.Node) (*entity.Client[notes], error) { return a.typ.Join(n, a.sharding) },
			func(_ int, c *troupe.Config) {
				c.Store, c.Log = clockStore{&unreadableInbox{slowStore: a.db}}, slog.New(slog.NewTextHandler(log, nil))
			})
		a.is(a.add.SendAt(entity.WithKey(a.t.Context(), "k"), a.App(0), "a", time.Now().Add(72*time.Hour), "pay"), nil)
		a.restartAll(72 * time.Hour)
		time.Sleep(time.Minute)
		text, err := os.ReadFile(path)
		a.equal([]any{a.lines("a"), strings.Contains(string(text), "may be a repeat"), err}, "[[pay] true <nil>]")
	})
}

func TestTheCopyOfAResultThatAnEarlierReleaseStoredCounts(t *testing.T) {
	inBubble(t, func(a *app) {
		ctx, db := a.t.Context(), &unreadableInbox{slowStore: a.db}
		a.startOn(db)
		a.pay()
		time.Sleep(time.Second)
		results, err := db.Results(ctx, driver.TypeID{Cluster: "troupe", Type: "notes"}, []driver.ResultQuery{{Entity: "a", Key: "key:payment"}})
		a.is(err, nil)
		copied, err := json.Marshal(results)
		a.is(err, nil)
		a.restartAll(25 * time.Hour)
		time.Sleep(3 * time.Minute)
		db.broken.Store(true)
		a.pay()
		waiting, err := db.Messages(ctx, "troupe", driver.Position{}, 1)
		a.is(err, nil)
		waiting[0].Error = fmt.Sprintf("[troupe scheduled=0 starts=0 node=0][troupe lost=0 until=0][troupe spared=0][troupe buried=0][troupe results=%x]", copied)
		a.is(db.RecordFailure(ctx, "troupe", waiting[0], false, 0), nil)
		db.broken.Store(false)
		time.Sleep(time.Minute)
		a.equal([]any{a.lines("a"), a.stored()}, "[[ring] 0]")
	})
}
