package workflow_test

import (
	"bytes"
	"context"
	"crypto/cipher"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// rotating changes its key with each payload.
type rotating struct {
	Keyring
	uses atomic.Uint32
}

func newRotating() *rotating {
	return &rotating{Keyring: Keyring{Keys: map[byte]cipher.AEAD{0: newKey(), 1: newKey(), 2: newKey()}}}
}

func (r *rotating) Append(dst []byte, v any) ([]byte, error) {
	return (&Keyring{byte(r.uses.Add(1) % 3), r.Keys}).Append(dst, v)
}

// A discreetStore fails its test if a commit has the word "secret".
type discreetStore struct {
	*store.Memory
	t *testing.T
}

func (s discreetStore) Commit(ctx context.Context, b driver.Batch) error {
	var data [][]byte
	for _, w := range b.Writes {
		for _, e := range w.Events {
			data = append(data, e.Data)
		}
		for _, r := range w.Results {
			data = append(data, r.Data)
		}
		for _, m := range w.Mail.Outbox {
			data = append(data, m.Data)
		}
		if w.Snapshot != nil {
			data = append(data, w.Snapshot.Data)
		}
	}
	if all := bytes.Join(data, nil); bytes.Contains(all, []byte("secret")) {
		s.t.Errorf("stored in the clear: %q", all)
	}
	return s.Memory.Commit(ctx, b)
}

func discreetly(t *testing.T) troupetest.Option {
	db := discreetStore{store.NewMemory(), t}
	return func(_ int, c *troupe.Config) { c.Store = db }
}

func TestEncryptedCallsAreRecognized(t *testing.T) {
	bubble(t, "two nodes", func(t *testing.T) {
		typ := entity.Stored[[]string]("notes", entity.Codec(newRotating()))
		note := func(s *[]string, _ entity.Ctx, text string) (int, error) {
			*s = append(*s, text)
			return len(*s), nil
		}
		add, other := entity.Method(typ, "add", note), entity.Method(typ, "other", note)
		seq := entity.Method(typ, "seq", func(_ *[]string, c entity.Ctx, _ int) (int64, error) { return c.Seq(), nil })
		cluster := troupetest.New(t, 2, func(n *troupe.Node) (*entity.Client[[]string], error) { return typ.Join(n, few) }, discreetly(t))
		for node := range 2 {
			for i := range 12 { // enough for the entity to read all its keys
				keyed, notes := entity.WithKey(t.Context(), fmt.Sprint(i)), cluster.App(node)
				equal(t, ok(add(keyed, notes, "a", "secret")), i+1)
				equal(t, ok(add.CallDurable(keyed, notes, "a", "secret")), i+1)
				_, err := add(keyed, notes, "a", "secret 2")
				is(t, err, entity.ErrKeyReused)
				_, err = other(keyed, notes, "a", "secret")
				is(t, err, entity.ErrKeyReused)
			}
			check(cluster.Restart(node))
		}
		for range 2 {
			equal(t, ok(seq(t.Context(), cluster.App(0), "a", 0)), 12)
		}
	})
}

func TestEncryptedRuns(t *testing.T) {
	bubble(t, "two nodes", func(t *testing.T) {
		ctx, text := t.Context(), workflow.NewSignal[string]("text")
		flow := workflow.New("test", func(w workflow.Ctx, all string) (string, error) {
			more, err := text.Wait(w, "text", time.Hour)
			if err != nil || more == "" {
				return all, errors.Join(err, say(w, "s", all))
			}
			return "", workflow.Continue(w, all+more)
		}, workflow.Codec(newRotating()))
		senders := entity.Stored[int]("sender")
		send := entity.Method(senders, "send", func(_ *int, c entity.Ctx, _ int) (int, error) { return 0, text.Send(c, flow.On(c), "a", "-secret3") })
		cluster := troupetest.New(t, 2, func(n *troupe.Node) (*workflow.Runs[string, string], error) {
			check(words.Join(n, few))
			return flow.Join(n, few)
		}, discreetly(t))
		for node := range 2 { // the second time, the run has continued
			runs := cluster.App(node)
			check(runs.Start(ctx, "a", "secret"))
			check(runs.Start(ctx, "a", "secret"))
			is(t, runs.Start(ctx, "a", "other"), workflow.ErrOtherInput)
			check(text.Send(entity.WithKey(ctx, "1"), runs, "a", "-secret1"))
			is(t, text.Send(entity.WithKey(ctx, "1"), runs, "a", "-secret9"), entity.ErrKeyReused)
			check(text.SendOrStart(entity.WithKey(ctx, "2"), runs, "a", "secret", "-secret2"))
			is(t, text.SendOrStart(entity.WithKey(ctx, "2"), runs, "a", "other", "-secret2"), entity.ErrKeyReused)
			check(cluster.Restart(node))
		}
		ok(senders.Join(cluster.Node(1), few))
		ok(send(ctx, ok(senders.Join(cluster.Node(0), few)), "a", 0))
		runs := cluster.App(0)
		check(text.Send(ctx, runs, "a", ""))
		equal(t, ok(runs.Result(ctx, "a")), "secret-secret1-secret2-secret3")
		expectWords(t, runs, "s@3:secret-secret1-secret2-secret3 ")

		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		equal(t, ok(ok(flow.In(sandbox)).Replay(ctx, "a", ok(runs.Export(ctx, "a")))).Status, workflow.Succeeded)
	})
}

// An unreliable codec fails to encrypt while it is down, and the next so many byte slices.
type unreliable struct {
	*rotating
	down     atomic.Bool
	failures atomic.Int32
}

func (u *unreliable) Append(dst []byte, v any) ([]byte, error) {
	fails := false
	if _, isBytes := v.([]byte); isBytes {
		fails = u.failures.Add(-1) >= 0
	}
	if fails || u.down.Load() {
		return dst, errors.New("the key service is unavailable")
	}
	return u.rotating.Append(dst, v)
}

func TestAWriteIsRetriedAfterACodecOutage(t *testing.T) {
	inStreamLab(t, "first attempt", func(t *testing.T, l *lab) {
		codec := &unreliable{rotating: newRotating()}
		l.start(func(w workflow.Ctx) (string, error) {
			return "", writing(w, "s", func(ctx context.Context) error {
				codec.down.Store(entity.TaskAttempt(ctx) == 1)
				defer codec.down.Store(false)
				return words.Write(ctx, "word")
			})
		}, workflow.Codec(codec))
		l.expect(workflow.Succeeded, "")
	})
}

func TestAStartIsRecognizedAfterACodecFailureInContinue(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		codec := &unreliable{rotating: newRotating()}
		runs := ok(workflow.New("turns", func(w workflow.Ctx, n int) (int, error) {
			if n == 0 {
				return 0, workflow.Continue(w, 1)
			}
			return n, nil
		}, workflow.Codec(codec)).In(l.sandbox))
		codec.failures.Store(1)
		check(runs.Start(t.Context(), "a", 0))
		time.Sleep(time.Minute)
		equal(t, ok(runs.Status(t.Context(), "a")).Status, workflow.Succeeded)
		equal(t, runs.Start(t.Context(), "a", 0), nil)
	})
}

func TestAKeyedCallIsRecognizedAfterACodecFailure(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		codec := &unreliable{rotating: newRotating()}
		typ := entity.Stored[int]("counter", entity.Codec(codec))
		add := entity.Method(typ, "add", func(n *int, _ entity.Ctx, by int) (int, error) {
			*n += by
			return *n, nil
		})
		counters, keyed := ok(typ.In(l.sandbox)), entity.WithKey(t.Context(), "k")
		codec.failures.Store(1)
		_, _ = add(keyed, counters, "a", 1) // it may fail
		time.Sleep(time.Minute)
		equal(t, fmt.Sprint(add(keyed, counters, "a", 1)), "1 <nil>")
	})
}

func TestASignalIsNotStoredInTheClearAfterCodecFailures(t *testing.T) {
	bubble(t, "one node", func(t *testing.T) {
		codec := &unreliable{rotating: newRotating()}
		s := newSite(t, 1, func(w workflow.Ctx) (string, error) { return "", workflow.Sleep(w, "sleep", time.Hour) }, workflow.Codec(codec))
		s.start("a")
		codec.failures.Store(2)
		_ = workflow.NewSignal[string]("text").Send(t.Context(), s.App(0).Runs, "a", "secret") // it may fail
		equal(t, s.stores("a", "secret"), false)
	})
}

func TestContinueOutlastsACodecOutage(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		codec := &unreliable{rotating: newRotating()}
		runs := ok(workflow.New("turns", func(w workflow.Ctx, n int) (int, error) {
			if n > 0 {
				return n, nil
			}
			ok(ping.Wait(w, "ping", time.Hour))
			check(workflow.Sleep(w, "sleep", time.Minute))
			return 0, workflow.Continue(w, 1)
		}, workflow.Codec(codec)).In(l.sandbox))
		check(runs.Start(t.Context(), "a", 0))
		check(ping.Send(t.Context(), runs, "a", 1))
		codec.failures.Store(3)
		time.Sleep(5 * time.Minute)
		equal(t, ok(runs.Status(t.Context(), "a")).Status, workflow.Succeeded)
	})
}

func TestJoinRefusesARandomCodecThatRefusesBytes(t *testing.T) {
	for refusals, refused := range map[int32]bool{0: false, 3: false, 1 << 30: true} {
		inLab(t, func(t *testing.T, l *lab) {
			codec := &unreliable{rotating: newRotating()}
			typ := entity.Stored[int]("counter", entity.Codec(codec))
			entity.Method(typ, "read", func(n *int, _ entity.Ctx, _ int) (int, error) { return *n, nil })
			flow := declare(func(workflow.Ctx) (string, error) { return "", nil }, workflow.Codec(codec))
			for _, declaration := range []entity.Joinable{typ, flow} {
				codec.failures.Store(refusals)
				_, err := entity.Join(t.Context(), l.sandbox, entity.Sharding{}, declaration)
				if named := err != nil && strings.Contains(err.Error(), "let Append accept a []byte"); named != refused || !named && err != nil {
					t.Errorf("Join of %T after %d refusals: %v", declaration, refusals, err)
				}
			}
		})
	}
}

func TestASignalIsNotStoredInTheClearIfTheCodecRefusesBytesLater(t *testing.T) {
	bubble(t, "one node", func(t *testing.T) {
		codec := &unreliable{rotating: newRotating()}
		s := newSite(t, 1, func(w workflow.Ctx) (string, error) { return "", workflow.Sleep(w, "sleep", time.Hour) }, workflow.Codec(codec))
		s.start("a")
		codec.failures.Store(1 << 30)
		if err := workflow.NewSignal[string]("text").Send(t.Context(), s.App(0).Runs, "a", "secret"); err == nil {
			t.Error("the signal is accepted")
		}
		equal(t, s.stores("a", "secret"), false)
	})
}
