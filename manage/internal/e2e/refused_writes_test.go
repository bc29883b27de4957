//go:build full || acceptance

package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

const maxRows = 10

// A narrowStore refuses a write with too many events, as Cassandra does.
type narrowStore struct{ *store.Memory }

func commitIfNarrow(ctx context.Context, b driver.Batch, commit func(context.Context, driver.Batch) error) error {
	select {
	case <-time.After(time.Millisecond):
	case <-ctx.Done(): // virtual time stops with the test, so a commit of a killed node must end with its context
		return fmt.Errorf("%w: %w", store.ErrUnknown, ctx.Err())
	}
	for i, w := range b.Writes {
		if len(w.Events) > maxRows {
			return driver.Refusals{i: fmt.Errorf("%w: too many rows", store.ErrBadArgument)}
		}
	}
	return commit(ctx, b)
}

func (s narrowStore) Commit(ctx context.Context, b driver.Batch) error {
	return commitIfNarrow(ctx, b, s.Memory.Commit)
}

func (s narrowStore) CommitAll(ctx context.Context, b driver.Batch) error {
	return commitIfNarrow(ctx, b, s.Memory.CommitAll)
}

type ticked struct{}

var (
	meters  = entity.EventSourced("meter", func(n *int, _ any) { *n++ }, entity.Event[ticked]("ticked"))
	reading = entity.View(meters, "reading", func(n *int, _ entity.None) (int, error) { return *n, nil })

	tick       = entity.Method(meters, "tick", tickTimes)
	tickAtomic = entity.Transaction(meters, "tickAtomic", tickTimes)
	tickOther  = entity.Transaction(meters, "tickOther", func(_ *int, c entity.Ctx, times int) (int, error) {
		c.Emit(ticked{})
		return tick(c, meters.From(c), "other", times)
	})
	tickInRun = workflow.New("tick", func(w workflow.Ctx, times int) (int, error) { return workflow.Call(w, "tick", tick, "a", times) })
)

func tickTimes(n *int, c entity.Ctx, times int) (int, error) {
	for range times {
		c.Emit(ticked{})
	}
	return *n, nil
}

func withMeters(t *testing.T, f func(s lockers, ctx context.Context, to *entity.Client[int])) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := narrowStore{store.NewMemory()}
		c := troupetest.New(t, 2, func(n *troupe.Node) (a parcelNode, err error) {
			if a.ctx, err = entity.Join(t.Context(), n, entity.Sharding{Shards: 4}, meters, tickInRun); err == nil {
				a.Handler, err = manage.Handler(n, manage.Options{})
			}
			return a, err
		}, func(_ int, c *troupe.Config) { c.Store, c.Log = db, slog.New(slog.DiscardHandler) })
		ctx, cancel := context.WithTimeout(c.App(0).ctx, time.Minute)
		defer cancel()
		f(lockers{c, t}, ctx, meters.From(ctx))
	})
}

// The other messages fit one by one, but not if they share a write.
func TestAMessageWhoseWriteIsRefusedBlocksNoOther(t *testing.T) {
	for name, op := range map[string]entity.Op[int, int, int]{"method": tick, "transaction": tickAtomic} {
		t.Run(name, func(t *testing.T) {
			withMeters(t, func(s lockers, ctx context.Context, to *entity.Client[int]) {
				due := time.Now().Add(time.Second)
				for _, times := range []int{6, 6, 6, maxRows + 1, 6, 6, 6} {
					succeed(s.t, op.SendAt(ctx, to, "a", due, times))
				}
				time.Sleep(30 * time.Second)
				if n, err := reading(ctx, to, "a", entity.None{}); n != 36 {
					s.t.Errorf("the meter shows %d, %v; want 36", n, err)
				}
				s.want(overviewPath, `"type":"meter","pending":0,"deadLetters":1\b`, true)
			})
		})
	}
}

func TestACallerLearnsThatItsWriteIsRefused(t *testing.T) {
	inRun := func(ctx context.Context, _ entity.Target[int], id string, times int) (int, error) {
		if err := tickInRun.From(ctx).Start(ctx, id, times); err != nil {
			return 0, err
		}
		return tickInRun.From(ctx).Result(ctx, id)
	}
	for name, op := range map[string]entity.Op[int, int, int]{
		"call": tick, "durable call": tick.CallDurable, "run": inRun,
		"transaction": tickAtomic, "durable transaction": tickAtomic.CallDurable, "participant": tickOther,
	} {
		t.Run(name, func(t *testing.T) {
			withMeters(t, func(s lockers, ctx context.Context, to *entity.Client[int]) {
				entities := max(1, map[string]int{"run": 12, "participant": 12}[name]) // these all call one other entity
				var callers sync.WaitGroup
				for i := range 12 {
					callers.Go(func() {
						isRefused := i%4 == 3
						_, err := op(ctx, to, fmt.Sprint(i%entities), map[bool]int{false: 6, true: maxRows + 1}[isRefused])
						if isRefused != (err != nil) || isRefused != errors.Is(err, store.ErrBadArgument) || errors.Is(err, context.DeadlineExceeded) {
							s.t.Errorf("call %d: %v", i, err)
						}
					})
				}
				callers.Wait()
			})
		})
	}
}

const forbidden = "forbidden"

// A pickyStore refuses each state and event that has the forbidden word, until it is tolerant.
type pickyStore struct {
	*store.Memory
	tolerant atomic.Bool
}

func (s *pickyStore) Commit(ctx context.Context, b driver.Batch) error {
	time.Sleep(time.Millisecond)
	isBad := func(r driver.Record) bool { return !s.tolerant.Load() && bytes.Contains(r.Data, []byte(forbidden)) }
	for i, w := range b.Writes {
		if slices.ContainsFunc(w.Events, isBad) || w.Snapshot != nil && isBad(w.Snapshot.Record) {
			return driver.Refusals{i: fmt.Errorf("%w: a bad word", store.ErrBadArgument)}
		}
	}
	return s.Memory.Commit(ctx, b)
}

var (
	diaries  = entity.Stored[[]string]("diary")
	copyWord = entity.Method(diaries, "copy", func(words *[]string, _ entity.Ctx, word string) (int, error) {
		*words = append(*words, word)
		return 0, nil
	})
	wordCount = entity.View(diaries, "count", func(words *[]string, _ entity.None) (int, error) { return len(*words), nil })
	writeWord = entity.Method(diaries, "write", addWord)
	writeLate = entity.Method(diaries, "writeLate", func(_ *[]string, c entity.Ctx, word string) (int, error) {
		writeWord.Remind(c, word, deliver.After(time.Second), word)
		return 0, nil
	})
	writeSlowly = entity.Method(diaries, "writeSlowly", func(words *[]string, c entity.Ctx, word string) (int, error) {
		if word == "FORBIDDEN1" {
			time.Sleep(70 * time.Second)
		}
		return addWord(words, c, word)
	})
	dictation   = entity.NewTask[string, string]("dictation")
	writeResult = entity.Method(diaries, "result", func(words *[]string, c entity.Ctx, r entity.Result[string]) (int, error) {
		return addWord(words, c, r.Value)
	})
	dictate = entity.Method(diaries, "dictate", func(_ *[]string, c entity.Ctx, word string) (int, error) {
		entity.Start(c, dictation, word, writeResult)
		return 0, nil
	})
)

func addWord(words *[]string, c entity.Ctx, word string) (int, error) {
	*words = append(*words, strings.ToLower(word))
	effects := entity.Get[*atomic.Int64](c)
	c.AfterCommit(func(context.Context) { effects.Add(1) })
	return 0, copyWord.Send(c, diaries.From(c), "copy", word)
}

func TestRefusedWritesNeitherLoseNorRepeatEffects(t *testing.T) {
	const good = 20 // and as many bad ones
	type sender = func(context.Context, entity.Target[[]string], string, string) error
	call := func(ctx context.Context, to entity.Target[[]string], id, word string) error {
		_, err := writeWord(ctx, to, id, word)
		return err
	}
	cancelFirst := func(ctx context.Context, to entity.Target[[]string], id, word string) error {
		brief, cancel := context.WithTimeout(ctx, 3*time.Millisecond)
		defer cancel()
		_ = call(brief, to, id, word) // any outcome will do, since the key is the same
		return call(ctx, to, id, word)
	}
	leave := func(c *troupetest.Cluster[context.Context], i int) { _ = c.Leave(i) } // the counts show a failure
	for name, tt := range map[string]struct {
		send    sender
		letters int
		disturb func(*troupetest.Cluster[context.Context], int)
	}{
		"call":         {call, 0, nil},
		"call, move":   {call, 0, leave},
		"cancellation": {cancelFirst, 0, nil},
		"send":         {writeWord.Tell, 0, nil},
		"message":      {writeWord.SendDurable, good, nil},
		"move":         {writeWord.SendDurable, good, leave},
		"crash":        {writeWord.SendDurable, good, (*troupetest.Cluster[context.Context]).Kill},
		"slow handler": {writeSlowly.SendDurable, good, nil},
		"reminder":     {writeLate.SendDurable, good, nil},
		"task result":  {dictate.SendDurable, good, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db, effects := &pickyStore{Memory: store.NewMemory()}, new(atomic.Int64)
				repeat := dictation.Using(func(_ context.Context, word string) (string, error) { return word, nil })
				c := troupetest.New(t, 3, func(n *troupe.Node) (context.Context, error) {
					entity.Provide(n, effects)
					return entity.Join(t.Context(), n, entity.Sharding{Shards: 1}, diaries, repeat)
				}, func(_ int, c *troupe.Config) { c.Store, c.Log = db, slog.New(slog.DiscardHandler) })
				_, err := wordCount(c.App(0), diaries.From(c.App(0)), "a", entity.None{})
				succeed(t, err)
				host := slices.IndexFunc([]int{0, 1, 2}, func(i int) bool { return len(diaries.From(c.App(i)).Region().Hosted()) > 0 })
				ctx, node := c.App((host+1)%3), c.Node((host+1)%3)
				want := func(words int) {
					t.Helper()
					time.Sleep(3 * time.Minute)
					for _, id := range []string{"a", "copy"} {
						if n, err := wordCount(ctx, diaries.From(ctx), id, entity.None{}); n != words {
							t.Errorf("diary %s has %d words, %v; want %d", id, n, err, words)
						}
					}
					if n := int(effects.Load()); n > words || n < words && name != "crash" {
						t.Errorf("got %d effects, want %d", n, words)
					}
				}
				sendAll := func() {
					for i := range 2 * good {
						go func() {
							word := fmt.Sprint([]string{"GOOD", "FORBIDDEN"}[i%2], i)
							err := tt.send(entity.WithKey(ctx, word), diaries.From(ctx), "a", word)
							mayFail := i%2 == 1 && !db.tolerant.Load() && errors.Is(err, store.ErrBadArgument)
							if err != nil && !mayFail {
								t.Errorf("%s: %v", word, err)
							}
						}()
						synctest.Wait()
					}
				}
				sendAll()
				if tt.disturb != nil {
					time.Sleep(5 * time.Millisecond)
					tt.disturb(c, host)
				}
				if tt.letters == 0 {
					time.Sleep(10 * time.Second)
					if n := effects.Load(); n != good {
						t.Errorf("only %d commands have succeeded after 10 s", n)
					}
				}
				want(good)
				letters, err := deliver.DeadLetters(ctx, node, 0, 100)
				if len(letters) != tt.letters {
					t.Errorf("got %d dead letters, %v; want %d", len(letters), err, tt.letters)
				}
				db.tolerant.Store(true)
				for _, l := range letters {
					succeed(t, deliver.Retry(ctx, node, l.ID))
				}
				if tt.letters == 0 {
					sendAll() // with the same keys
				}
				want(2 * good)
			})
		})
	}
}
