package workflow

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"sync"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/seal"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
)

// Sweep calls f at least once for each item of a source, for at most limit items at once. It stores
// its position after 5 s or 10,000 items, so it suits millions of items, and a crash repeats only
// those since then.
//
// source yields the items that follow after, or all if that is T's zero value. Items must be
// distinct, not zero, and encodable in 64 KiB. entity.Type.IDs and [Workflow.IDs] return sources.
//
// Use [ItemKey] as the idempotency key of what f does. entity.TaskKey is the same for all items.
//
// The options are those of [Step], and apply to each item. The default Timeout is 30 s, and a
// cancellation interrupts f. An item that fails or hangs stops no other; see [Manager.Sweeps]. Sweep
// returns the number that have succeeded, and the errors of the first ten that have failed for good.
func Sweep[T any](w Ctx, name string, source func(ctx context.Context, after T) iter.Seq2[T, error], limit int,
	f func(context.Context, T) error, options ...entity.Option,
) (succeeded int, err error) {
	return w.sweep(name, options, source != nil && f != nil, &sweep{
		item: erased.TypeFor[T](), limit: limit,
		source: func(ctx context.Context, after any, yield func(any, error) bool) {
			source(ctx, *after.(*T))(func(item T, err error) bool { return yield(&item, err) })
		},
		f: func(ctx context.Context, item any) error { return f(ctx, *item.(*T)) },
	})
}

// ItemKey returns the idempotency key of the item of a [Sweep] whose context this is. It derives from the sweep's key
// and the item's value, so it differs for each item, and is the same in every attempt and under every
// encryption key. Outside a sweep it is entity.TaskKey.
//
// If an item has a method ItemID() string, its result takes the place of the value. Give that to a struct: a source
// that yields a row with other fields after a crash would otherwise give it a new key.
func ItemKey(ctx context.Context) string {
	a := work.AttemptOf(ctx)
	if a.Item == nil {
		return a.Key
	}
	return hex.EncodeToString(digest(append([]byte(a.Key), a.Item...))[:16]) // outside services store it
}

// IDs returns a source for [Sweep]: the IDs with a prefix of the stored runs, whatever their status.
// It works as entity.Type.IDs does.
func (w *Workflow[I, R]) IDs(prefix string) func(ctx context.Context, after string) iter.Seq2[string, error] {
	return w.def.runs.ids(prefix)
}

func (k *kind) ids(prefix string) func(context.Context, string) iter.Seq2[string, error] {
	return func(ctx context.Context, after string) iter.Seq2[string, error] {
		joined := k.from(ctx)
		if joined == nil {
			return notJoined[string]
		}
		return joined.core.(control).kind.typ.IDs(prefix)(ctx, after) // in a Sandbox, that may be an earlier declaration
	}
}

// A sweep is a call of [Sweep] for any type. Its items are pointers.
type sweep struct {
	item   erased.Type
	limit  int
	source func(ctx context.Context, after any, yield func(item any, err error) bool)
	f      func(ctx context.Context, item any) error

	name, key string
	codec     *erased.Codec
	policy    work.Policy // of an item
	keyRead   func()      // nil outside a Sandbox
	// silence is the error of a source that hung after its page had made progress. That page succeeds, so the next
	// one fails with this error at once, instead of waiting as long again.
	silence error
}

// call calls the function for an encoded item.
func (s *sweep) call(ctx context.Context, stored storedItem) error {
	item, err := s.decodeItem(stored.Data)
	if err != nil {
		return err
	}
	if stored.Identity == nil {
		stored.Identity, err = identify(item) // before the function can change it
	}
	work.AttemptOf(ctx).Item = stored.Identity
	if err != nil {
		return entity.Permanent(err)
	}
	return persist.Portable(s.f(ctx, item), false)
}

// identify returns what [ItemKey] takes of an item.
func identify(item any) ([]byte, error) {
	for _, form := range []any{item, erased.Elem(item)} {
		if named, ok := form.(interface{ ItemID() string }); ok {
			return seal.DigestOf(new(named.ItemID()))
		}
	}
	return seal.DigestOf(item)
}

// identityOf returns nil for an item whose attempts fail before they have a key.
func (s *sweep) identityOf(data []byte) []byte {
	defer func() { _ = recover() }() // each attempt reports the same panic
	item, err := s.decodeItem(data)
	if err != nil {
		return nil
	}
	identity, err := identify(item)
	if err != nil {
		return nil
	}
	return identity
}

var (
	sweepKeys   = ownCodec[string]()
	checkpoints = ownCodec[checkpoint]()
)

// ownCodec returns the codec of one of this package's types, which the workflow's codec may not support.
func ownCodec[T any]() *erased.Codec {
	c, err := erased.TypeFor[T]().NewCodec("workflow", nil)
	if err != nil {
		panic(err)
	}
	return c
}

// sweep performs the step name, whose key is the sweep's, and then a step for each page.
func (w Ctx) sweep(name string, options []entity.Option, hasFunctions bool, s *sweep) (int, error) {
	s.name = w.prefix + name
	if err := s.configure(w.f.def, options, hasFunctions); err != nil {
		w.stall(fmt.Errorf("sweep %q: %w", name, err))
	}
	if _, onNode := w.f.node.(*troupe.Node); !onNode {
		s.keyRead = sync.OnceFunc(func() {
			w.f.node.Log().Warn("an item of a sweep has read entity.TaskKey, which all items share; use workflow.ItemKey",
				slog.String("workflow", w.f.def.name), slog.String("sweep", s.name))
		})
	}
	fixKey := func(ctx context.Context) ([]byte, error) { return encodeResult(sweepKeys, new(entity.TaskKey(ctx))) }
	err := w.sweepStep(&op{name: name, do: fixKey}, s, false, sweepKeys, &s.key)
	last, paused := new(sweepState), false
	var failures [][]byte
	for number := 0; err == nil && !last.complete(); number++ {
		var next checkpoint
		err = w.sweepStep(&op{name: pageName(name, number), prepare: pageAttempt(w.f, s, last)}, s, paused, checkpoints, &next)
		paused = next.Paused
		if err == nil {
			last.addCheckpoint(next)
		}
		failures = append(failures, next.Errors...)
	}
	if stored := w.f.h.sweeps[s.name]; stored != nil && err != nil {
		last, failures = stored, append(failures, stored.firstErrors()...)
	}
	return last.Succeeded, sweepError(s.name, last.checkpoint, err, failures)
}

func pageName(sweep string, number int) string { return fmt.Sprint(sweep, "/", number) }

func (s *sweep) configure(def *definition, options []entity.Option, hasFunctions bool) error {
	if !hasFunctions || s.limit < 1 {
		return fmt.Errorf("it needs a source, a function and a limit of at least 1; the limit is %d", s.limit)
	}
	defaults := []entity.Option{entity.Timeout(pageTime), entity.Interruptible()}
	var unencodable, invalid error
	s.codec, unencodable = def.stepCodec(s.item)
	s.policy, invalid = entity.PolicyOf(slices.Concat(defaults, def.stepOptions(options)))
	return cmp.Or(unencodable, invalid)
}

// sweepStep performs a step that outlasts the attempts of its items. It needs a permit only to wait out a pause without a slot.
func (w Ctx) sweepStep(o *op, s *sweep, paused bool, codec *erased.Codec, into any) error {
	o.kind, o.policy = KindStep, s.policy
	o.policy.Timeout = work.Century
	if !paused {
		o.policy.Need = work.Need{}
	}
	stored, err := w.perform(o)
	if err == nil {
		w.decode(stored, codec, into)
	}
	return err
}

// sweepError joins the error that has stopped a sweep, if any, and those of its items.
func sweepError(name string, last checkpoint, stopped error, encoded [][]byte) error {
	var failures []error
	for _, data := range encoded[:min(len(encoded), maxSweepErrors)] {
		failures = append(failures, errorOf(data))
	}
	cancelledMidway := errors.Is(stopped, ErrCancelled) && last.Taken > 0
	if cancelledMidway && !errors.Is(stopped, ErrInterrupted) {
		stopped = fmt.Errorf("%w; %w", stopped, ErrInterrupted)
	}
	if more := last.Failed - len(failures); more > 0 && failures == nil {
		failures = []error{fmt.Errorf("%d items of %s have failed", more, name)}
	} else if more > 0 {
		final := &failures[len(failures)-1]
		*final = fmt.Errorf("%w; and %d more items of %s have failed", *final, more, name)
	}
	return errors.Join(append([]error{stopped}, failures...)...)
}
