//go:build full || acceptance

package workflow_test

import (
	"bytes"
	"crypto/cipher"
	"errors"
	"fmt"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

// A masking codec stands for a deterministic cipher. It also reads what a built-in codec has written.
type masking struct {
	key     byte
	earlier wire.Codec
}

const masked = "\xffmasked"

func (masking) Name() string { return "masking" }

func mask(data []byte, key byte) []byte {
	data = bytes.Clone(data)
	for i := range data {
		data[i] ^= key
	}
	return data
}

func (m masking) Append(dst []byte, v any) ([]byte, error) {
	plain, err := wire.CBOR.Append(nil, v)
	return append(append(append(dst, masked...), m.key), mask(plain, m.key)...), err
}

func (m masking) Decode(data []byte, into any) error {
	if rest, encrypted := bytes.CutPrefix(data, []byte(masked)); encrypted {
		return wire.CBOR.Decode(mask(rest[1:], rest[0]), into)
	} else if m.earlier == nil {
		return errors.New("it is not encrypted")
	}
	return m.earlier.Decode(data, into)
}

// An unmasking codec no longer encrypts.
type unmasking struct{ masking }

func (unmasking) Append(dst []byte, v any) ([]byte, error) { return wire.CBOR.Append(dst, v) }

// A lenient codec encrypts with a random nonce, and also reads what a built-in codec has written.
type lenient struct {
	*rotating
	earlier wire.Codec
}

func (l lenient) Decode(data []byte, into any) error {
	if l.rotating.Decode(data, into) == nil {
		return nil
	}
	return l.earlier.Decode(data, into)
}

type payment struct {
	To     string
	Amount int
	Note   string
}

func TestRetriesAreRecognizedAfterTheCodecChanges(t *testing.T) {
	for name, codecs := range map[string][2]wire.Codec{
		"CBOR to random":        {wire.CBOR, lenient{newRotating(), wire.CBOR}},
		"JSON to random":        {wire.JSON, lenient{newRotating(), wire.JSON}},
		"CBOR to deterministic": {wire.CBOR, masking{1, wire.CBOR}},
		"deterministic to CBOR": {masking{key: 1}, unmasking{masking{earlier: wire.CBOR}}},
		"a deterministic key":   {masking{key: 1}, masking{key: 2}},
	} {
		bubble(t, name, func(t *testing.T) {
			db, ctx, paid := store.NewMemory(), t.Context(), workflow.NewSignal[payment]("paid")
			first, other := payment{To: "ann", Amount: 5}, payment{To: "ann", Amount: 6}
			for _, codec := range codecs {
				typ := entity.Stored[int]("account", entity.Codec(codec))
				pay := entity.Method(typ, "pay", func(sum *int, _ entity.Ctx, p payment) (int, error) { *sum += p.Amount; return *sum, nil })
				flow := workflow.New("test", func(w workflow.Ctx, p payment) (int, error) {
					if p.Note == "" && w.ID() == "continued" {
						return 0, workflow.Continue(w, payment{Note: "later"})
					}
					return 0, workflow.Sleep(w, "sleep", entity.Forever)
				}, workflow.Codec(codec))
				c := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) { return typ.Join(n, few) }, sharedStore(db))
				accounts, runs := c.App(0), ok(flow.Join(c.Node(0), few))
				equal(t, fmt.Sprint(pay(entity.WithKey(ctx, "call"), accounts, "a", first)), "5 <nil>")
				equal(t, fmt.Sprint(pay.CallDurable(entity.WithKey(ctx, "stored"), accounts, "a", first)), "10 <nil>")
				_, err := pay(entity.WithKey(ctx, "call"), accounts, "a", other)
				is(t, err, entity.ErrKeyReused)
				for _, id := range []string{"new", "continued"} {
					equal(t, runs.Start(ctx, id, first), nil)
					time.Sleep(time.Second)
					is(t, runs.Start(ctx, id, other), workflow.ErrOtherInput)
					equal(t, paid.Send(entity.WithKey(ctx, "1"), runs, id, first), nil)
					is(t, paid.Send(entity.WithKey(ctx, "1"), runs, id, other), entity.ErrKeyReused)
					equal(t, paid.SendOrStart(entity.WithKey(ctx, "2"), runs, id, first, first), nil)
					is(t, paid.SendOrStart(entity.WithKey(ctx, "2"), runs, id, first, other), entity.ErrKeyReused)
					equal(t, ok(runs.Status(ctx, id)).Untaken, 2)
				}
				check(c.Leave(0))
			}
		})
	}
}

func TestARunThatContinuesOutlivesItsFirstKey(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		ctx, first, second := t.Context(), newKey(), newKey()
		deploy := func(current byte, keys map[byte]cipher.AEAD) *workflow.Runs[int, int] {
			_, runs := l.child("daily", func(w workflow.Ctx, day int) (int, error) {
				if _, err := ping.Wait(w, "stop", 24*time.Hour); err == nil {
					return day, nil
				}
				return 0, workflow.Continue(w, day+1)
			}, workflow.Codec(&Keyring{current, keys}), workflow.StartOnSignal())
			l.sandbox.Restart()
			return runs
		}
		check(deploy(1, map[byte]cipher.AEAD{1: first}).Start(ctx, "a", 100))
		time.Sleep(36 * time.Hour)
		deploy(2, map[byte]cipher.AEAD{1: first, 2: second})
		time.Sleep(48 * time.Hour)
		keys := map[byte]cipher.AEAD{2: second}
		runs := deploy(2, keys)
		equal(t, runs.Start(ctx, "a", 100), nil)
		is(t, runs.Start(ctx, "a", 101), workflow.ErrOtherInput)
		check(ping.Send(ctx, runs, "a", 0))
		equal(t, ok(runs.Result(ctx, "a")), 103)
		check(ping.Send(ctx, runs, "a", 0))
		equal(t, ok(runs.Result(ctx, "a")), 100)
	})
}

func TestADeterministicCipherEncryptsSignals(t *testing.T) {
	bubble(t, "two nodes", func(t *testing.T) {
		ctx, text, db := t.Context(), workflow.NewSignal[string]("text"), store.NewMemory()
		flow := declare(func(w workflow.Ctx) (all string, _ error) {
			check(workflow.Sleep(w, "sleep", time.Hour))
			for i := range 3 {
				all += ok(text.Wait(w, fmt.Sprint(i), time.Hour))
			}
			return all, nil
		}, workflow.Codec(masking{key: 1}))
		c := troupetest.New(t, 2, func(n *troupe.Node) (testRuns, error) { return flow.Join(n, few) },
			sharedStore(discreetStore{db, t}))
		runs := c.App(0)
		check(text.SendOrStart(entity.WithKey(ctx, "1"), runs, "a", none, "early "))
		check(c.Leave(1))
		time.Sleep(time.Minute)
		check(text.SendOrStart(entity.WithKey(ctx, "1"), runs, "a", none, "early "))
		check(text.Send(ctx, runs, "a", "secret "))
		check(text.SendOrStart(ctx, runs, "a", none, "secret"))
		var codecs []string
		for _, s := range ok(runs.Inspect(ctx, "a")).Signals {
			codecs = append(codecs, s.Value.Codec)
		}
		equal(t, fmt.Sprint(codecs), "[masking masking masking]")
		equal(t, ok(runs.Result(ctx, "a")), "early secret secret")
	})
}
