//go:build full || acceptance

package overload

import (
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// failureLines counts the log's reports of failed actors.
type failureLines struct{ panics, others atomic.Int64 }

func (f *failureLines) Write(line []byte) (int, error) {
	switch text := string(line); {
	case !strings.Contains(text, `msg="actor failed"`):
	case strings.Contains(text, "stack="):
		f.panics.Add(1)
	default:
		f.others.Add(1)
	}
	return len(line), nil
}

func TestAnOutageLogsFewFailedActorsAndEveryPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines failureLines
		db, code := faulty.New(1), newDiaryCode()
		tear := entity.Method(code.Type, "tear", func(*Diary, entity.Ctx, none) (none, error) { panic("torn") })
		c := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[Diary], error) { return code.Join(n) }, func(_ int, c *troupe.Config) {
			c.Store, c.Log = db.Connect(func() {}).Store(), slog.New(slog.NewTextHandler(&lines, nil))
		})
		write := func(i int) error { return errOf(code.write(t.Context(), c.App(0), nth(i), entries{N: 1})) }
		each(t, 3000, 20, write)
		db.Begin(faulty.Outage, time.Now().Add(53*sec))
		for i := range 1060 {
			go func() { _ = write(3000 + i) }()
			if i >= 1000 {
				go func() { _, _ = tear(t.Context(), c.App(0), nth(i), none{}) }()
			}
			time.Sleep(50 * ms)
		}
		time.Sleep(time.Minute)
		if others, panics := lines.others.Load(), lines.panics.Load(); others < 1 || others > 6 || panics != 60 {
			t.Errorf("the log has %d failed loads and %d panics; want 1 to 6, and 60", others, panics)
		}
	})
}

func TestFailuresWithOneCauseAreThrottled(t *testing.T) {
	type opened struct{ N int }
	type closed struct{ N int }
	letters := func(i int) string { return fmt.Sprintf("%c%c%c", 'a'+i%26, 'a'+i/26%26, 'a'+i/676) }
	apply := func(*int, any) {}
	for name, c := range map[string]struct {
		next   func() *entity.Type[int] // the version of the type that fails
		panics bool
		most   int64
	}{
		"an unknown event": {most: 3, next: func() *entity.Type[int] { return entity.EventSourced("door", apply, entity.Event[closed]("closed")) }},
		"a panic in Apply": {most: 3, next: func() *entity.Type[int] {
			return entity.EventSourced("door", func(_ *int, e any) { panic(fmt.Sprint("no door ", e)) }, entity.Event[opened]("opened"))
		}},
		"an error of OnActivate": {most: 3, next: func() *entity.Type[int] {
			typ := entity.EventSourced("door", apply, entity.Event[opened]("opened"))
			entity.OnActivate(typ, func(_ *int, c entity.Ctx) (func(), error) { return nil, fmt.Errorf("no key for %s", c.ID()) })
			return typ
		}},
		"a panic in a method": {most: 200, panics: true, next: func() *entity.Type[int] { return entity.EventSourced("door", apply, entity.Event[opened]("opened")) }},
	} {
		for _, idOf := range []func(int) string{nth, letters, func(i int) string { return letters(i) + "/" + letters(i+1) }} {
			synctest.Test(t, func(t *testing.T) {
				var lines failureLines
				typ, db := entity.EventSourced("door", apply, entity.Event[opened]("opened")), store.NewMemory()
				open := entity.Method(typ, "open", func(_ *int, c entity.Ctx, n int) (none, error) { c.Emit(opened{n}); return none{}, nil })
				cluster := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) {
					builds.Of(n).Accept([]string{"8d97090f"}) // Join would otherwise refuse the build without the event "opened".
					return typ.Join(n)
				}, func(_ int, c *troupe.Config) {
					c.Store, c.Log = db, slog.New(slog.NewTextHandler(&lines, nil))
				})
				each(t, 1000, 20, func(i int) error { return errOf(open(t.Context(), cluster.App(0), idOf(i), i)) })
				typ = c.next()
				knock := entity.Method(typ, "knock", func(*int, entity.Ctx, none) (none, error) {
					if c.panics {
						panic("stuck")
					}
					return none{}, nil
				})
				if err := cluster.Restart(0); err != nil {
					t.Fatal(err)
				}
				for i := range 1000 {
					go func() { _, _ = knock(t.Context(), cluster.App(0), idOf(i), none{}) }()
				}
				time.Sleep(9 * sec)
				if got := lines.others.Load() + lines.panics.Load(); got < 1 || got > c.most {
					t.Errorf("%s, with IDs like %s: the log has %d failures, want 1 to %d", name, idOf(7), got, c.most)
				}
			})
		}
	}
}

// Each cause follows a flood of failures that resemble it.
func TestAFloodOfFailuresHidesNoOtherCause(t *testing.T) {
	var missing *int
	refuse := func(format string, args ...any) func() error {
		return func() error { return fmt.Errorf(format, args...) }
	}
	type cause struct {
		typ  string
		fail func() error
	}
	var many []cause
	for i := range 500 {
		many = append(many, cause{"door", refuse("no %s key", strings.Map(func(r rune) rune { return r - '0' + 'a' }, fmt.Sprint(i*i*7919)))})
	}
	for name, causes := range map[string][]cause{
		"types with digits":  {{"door-v2", refuse("no key")}, {"door-v3", refuse("no key")}, {"gate-v2", refuse("no key")}},
		"events with digits": {{"door", refuse("unknown event opened.v2")}, {"door", refuse("unknown event closed.v2")}},
		"places of a panic": {
			{"door", func() error { return fmt.Errorf("key %d", *missing) }},
			{"door", func() error { return fmt.Errorf("lock %d", *missing) }},
		},
		"ends of long errors": {
			{"door", refuse("%s: denied", strings.Repeat("select key ", 500))},
			{"door", refuse("%s: missing", strings.Repeat("select key ", 500))},
		},
		"many causes": many,
	} {
		synctest.Test(t, func(t *testing.T) {
			var lines failureLines
			var current atomic.Int64
			knocks := map[string]func(id string){}
			troupetest.New(t, 1, func(n *troupe.Node) (none, error) {
				for _, c := range causes {
					if knocks[c.typ] != nil {
						continue
					}
					typ := entity.Stored[int](c.typ)
					entity.OnActivate(typ, func(*int, entity.Ctx) (func(), error) { return nil, causes[current.Load()].fail() })
					knock := entity.Method(typ, "knock", func(*int, entity.Ctx, none) (none, error) { return none{}, nil })
					client, err := typ.Join(n)
					if err != nil {
						return none{}, err
					}
					knocks[c.typ] = func(id string) { _, _ = knock(t.Context(), client, id, none{}) }
				}
				return none{}, nil
			}, func(_ int, c *troupe.Config) {
				c.Store, c.Log = store.NewMemory(), slog.New(slog.NewTextHandler(&lines, nil))
			})
			logged := func() int64 {
				synctest.Wait()
				return lines.others.Load() + lines.panics.Load()
			}
			for i := range 200 {
				knocks[causes[0].typ](fmt.Sprint("flood-", i))
			}
			for i := 1; i < len(causes); i++ {
				before := logged()
				current.Store(int64(i))
				knocks[causes[i].typ](fmt.Sprint("single-", i))
				if logged() == before {
					t.Errorf("%s: cause %d is not in the log", name, i)
				}
			}
		})
	}
}
