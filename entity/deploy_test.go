package entity_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// A site is a database on which a test deploys one release after another.
type site struct {
	t    *testing.T
	db   store.Store
	node *troupe.Node
	stop func()

	mu  sync.Mutex
	log bytes.Buffer
}

func onSite(t *testing.T, name any, f func(*testing.T, *site)) {
	bubble(t, name, func(t *testing.T) { f(t, &site{t: t, db: unrecorded{store.NewMemory()}, stop: func() {}}) })
}

// unrecorded keeps no record of a build, so that no change is refused. These tests are about how the data is then read,
// as after a rollback. Those of the refusals are in test/deploytest.
type unrecorded struct{ *store.Memory }

func (u unrecorded) Put(ctx context.Context, t driver.Ownership, key string, at store.Revision, value []byte) (store.Revision, error) {
	if t.Shard.Type == "troupe.builds" {
		return at, nil
	}
	return u.Memory.Put(ctx, t, key, at, value)
}

func (s *site) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(p)
}

func (s *site) logged() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.String()
}

func deploy[S any](s *site, typ *entity.Type[S]) *entity.Client[S] {
	s.stop()
	c := troupetest.New(s.t, 1, func(n *troupe.Node) (*entity.Client[S], error) { return typ.Join(n, entity.Sharding{Shards: 2}) },
		func(_ int, c *troupe.Config) {
			c.Store, c.Roundtrip, c.Log = s.db, true, slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelWarn}))
		})
	s.node, s.stop = c.Node(0), c.Close
	return c.App(0)
}

// why returns the node's entries of one kind.
func (s *site) why(kind troupe.WaitKind) (text string) {
	for _, w := range s.node.Why().Waits {
		if w.What == kind {
			text += w.Why + "\n"
		}
	}
	return text
}

func contains(t *testing.T, got any, want ...string) {
	t.Helper()
	for _, part := range want {
		if !strings.Contains(fmt.Sprint(got), part) {
			t.Errorf("got %.500q, want it to contain %q", fmt.Sprint(got), part)
		}
	}
}

func ok[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// edit deploys a stored type with state S, changes entity "a" and returns its state.
func edit[S any](s *site, change func(*S), options ...entity.Option) (state S) {
	typ := entity.Stored[S]("stock", options...)
	op := entity.Method(typ, "edit", func(x *S, _ entity.Ctx, _ entity.None) (entity.None, error) {
		change(x)
		state = *x
		return entity.None{}, nil
	})
	ok(op(s.t.Context(), deploy(s, typ), "a", entity.None{}))
	return state
}

func bothCodecs(t *testing.T, f func(*testing.T, *site, entity.Option)) {
	for _, codec := range []wire.Codec{wire.CBOR, wire.JSON} {
		onSite(t, codec.Name(), func(t *testing.T, s *site) { f(t, s, entity.Codec(codec)) })
	}
}

func TestAddingATagKeepsTheData(t *testing.T) {
	type plain struct {
		OnHand int
		Bins   map[string][]*struct{ MaxCount int }
	}
	type tagged struct {
		OnHand int `json:"on_hand"`
		Bins   map[string][]*struct {
			MaxCount int `json:"max-count,omitempty"`
		} `json:"bins"`
	}
	type shortened struct {
		OnHand int `json:"n"`
		Bins   map[string][]*struct{ MaxCount int }
	}
	bothCodecs(t, func(t *testing.T, s *site, codec entity.Option) {
		edit(s, func(x *plain) { x.OnHand, x.Bins = 500, map[string][]*struct{ MaxCount int }{"b": {nil, {7}}} }, codec)
		got := edit(s, func(x *tagged) { x.OnHand++ }, codec)
		equal(t, fmt.Sprint(got.OnHand, got.Bins["b"][1].MaxCount), "501 7")
		back := edit(s, func(x *plain) { x.OnHand++ }, codec)
		equal(t, fmt.Sprint(back.OnHand, back.Bins["b"][1].MaxCount), "502 7")
		edit(s, func(x *tagged) { x.OnHand++ }, codec)
		equal(t, edit(s, func(*shortened) {}, codec).OnHand, 503)
		equal(t, s.why(observe.WaitUnknownField), "")
	})
}

func TestRenamingAField(t *testing.T) {
	type item struct{ OnHand, Spare int }
	type renamed struct {
		Available int `cbor:"OnHand" json:"OnHand"`
	}
	type lossy struct{ Available int }
	type retyped struct {
		OnHand string `json:"text"`
	}
	bothCodecs(t, func(t *testing.T, s *site, codec entity.Option) {
		edit(s, func(x *item) { x.OnHand = 500 }, codec)
		equal(t, edit(s, func(x *renamed) { x.Available++ }, codec).Available, 501)
		equal(t, s.why(observe.WaitUnknownField), "") // Spare was not set
		equal(t, edit(s, func(*item) {}, codec).OnHand, 501)

		edit(s, func(*lossy) {}, codec)
		contains(t, s.why(observe.WaitUnknownField), `"stock"`, "lossy.OnHand")
		contains(t, s.logged(), "type=stock", "field=lossy.OnHand")
		edit(s, func(*retyped) {}, codec)
		contains(t, s.why(observe.WaitUnknownField), "retyped.OnHand")
		equal(t, edit(s, func(*item) {}, codec).OnHand, 501) // nothing was saved meanwhile
	})
}

// A grade has an encoded zero value that does not look like one.
type grade int

func (g grade) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "grade %d", g), nil }

func (g *grade) UnmarshalText(text []byte) error {
	_, err := fmt.Sscanf(string(text), "grade %d", (*int)(g))
	return err
}

// extras are fields that a release adds.
type extras struct {
	Note  string
	At    time.Time
	Grade grade
	Box   struct{ Size [3]int }
	Flag  *bool
}

// count deploys an event-sourced type that prunes its events, and adds n events.
func count[S any](s *site, n int, apply func(*S) int, options ...entity.Option) (sum int, err error) {
	typ := entity.EventSourced("count", func(x *S, _ any) { sum = apply(x) },
		append(options, entity.Event[int]("n"), entity.SnapshotEvery(4), entity.KeepEvents(1))...)
	op := entity.Method(typ, "add", func(_ *S, c entity.Ctx, _ entity.None) (entity.None, error) {
		for range n {
			c.Emit(1)
		}
		return entity.None{}, nil
	})
	_, err = op(s.t.Context(), deploy(s, typ), "a", entity.None{})
	return sum, err
}

func TestRollingBackASnapshot(t *testing.T) {
	type v1 struct{ Sum int }
	type v2 struct {
		Sum int
		extras
	}
	old := func(x *v1) int { x.Sum++; return x.Sum }
	bothCodecs(t, func(t *testing.T, s *site, codec entity.Option) {
		equal(t, ok(count(s, 5, func(x *v2) int { x.Sum++; return x.Sum }, codec)), 5)
		equal(t, ok(count(s, 1, old, codec)), 6)
		equal(t, strings.Contains(s.logged(), "WARN"), false)

		equal(t, ok(count(s, 5, func(x *v2) int { x.Sum++; x.Note = "set"; return x.Sum }, codec)), 11)
		_, err := count(s, 1, old, codec)
		equal(t, errors.Is(err, persist.ErrUnreadable), true)
		contains(t, s.why(observe.WaitUnknownField), "v1.Note")
	})
}

func TestUnsetFieldsCauseNoWarning(t *testing.T) {
	type v1 struct{ N int }
	type v2 struct {
		N int
		extras
	}
	onSite(t, "", func(t *testing.T, s *site) {
		edit(s, func(x *v2) { x.N = 1 })
		equal(t, edit(s, func(*v1) {}).N, 1)
		equal(t, s.why(observe.WaitUnknownField), "")
		edit(s, func(x *v2) { x.Grade = 2 })
		edit(s, func(*v1) {})
		contains(t, s.why(observe.WaitUnknownField), "v1.Grade")
	})
}

func TestUnsetFieldsDoNotCountTowardsLimits(t *testing.T) {
	tier.Need(t, tier.Full)
	type v1 struct{ N int }
	type v2 struct {
		N int
		extras
	}
	n := 40_000 // about 400 kB as v1, and over 2 MB as v2
	if tier.Short() {
		n /= 20
	}
	bothCodecs(t, func(t *testing.T, s *site, codec entity.Option) {
		edit(s, func(x *[]v1) { *x = make([]v1, n) }, codec)
		edit(s, func(x *[]v2) { (*x)[n-1].N = 3 }, codec)
		equal(t, edit(s, func(*[]v1) {}, codec)[n-1].N, 3)

		typ := entity.EventSourced("bulk", func(sum *int, e any) { *sum += len(e.([]v2)) }, codec, entity.Event[[]v2]("list"))
		echo := entity.Method(typ, "echo", func(_ *int, c entity.Ctx, list []v2) ([]v2, error) {
			for range 6 {
				c.Emit(list[:n/4])
			}
			c.Emit(list)
			return list, nil
		})
		client := deploy(s, typ)
		equal(t, len(ok(echo.CallDurable(entity.WithKey(t.Context(), "k"), client, "a", make([]v2, n)))), n)
	})
}

// pay deploys a type whose method takes an A, and calls it with a key.
func pay[A any](s *site, key string, arg A, codec entity.Option) (int, error) {
	typ := entity.Stored[int]("payments", codec)
	op := entity.Method(typ, "pay", func(n *int, _ entity.Ctx, _ A) (int, error) { *n++; return *n, nil })
	ctx, client := entity.WithKey(s.t.Context(), key), deploy(s, typ)
	n, err := op(ctx, client, "a", arg)
	if again, errAgain := op.CallDurable(ctx, client, "a", arg); again != n || errors.Is(errAgain, entity.ErrKeyReused) != (err != nil) {
		s.t.Errorf("a plain call gave %d, %v; a durable one %d, %v", n, err, again, errAgain)
	}
	return n, err
}

// unversioned hides the stored versions, as if released nodes had handled the earlier calls.
type unversioned struct{ *store.Memory }

func (u unversioned) List(ctx context.Context, s driver.Shard, after string, limit int) ([]driver.Entry, error) {
	if s.Type == "troupe.versions" {
		return nil, nil
	}
	return u.Memory.List(ctx, s, after, limit)
}

func TestKeysSurviveAChangedArgument(t *testing.T) {
	tier.Need(t, tier.Full)
	type line struct{ SKU string }
	type v1 struct {
		Cents, Fee int
		Lines      []line
	}
	type lineV2 struct {
		SKU  string
		Gift bool
	}
	type v2 struct {
		Coupon     string
		Cents, Fee int
		Lines      []lineV2
		extras
	}
	type v3 struct {
		Cents int      `json:"amount"`
		Fee   int      `json:"fee"`
		Lines []lineV2 `json:"lines"`
	}
	first, second, third := v1{5, 0, []line{{"x"}}}, v2{Cents: 5, Lines: []lineV2{{SKU: "x"}}}, v3{5, 0, []lineV2{{SKU: "x"}}}
	reused := func(t *testing.T, s *site, codec entity.Option) {
		for _, other := range []v2{{Cents: 6, Lines: second.Lines}, {Cents: 5, Lines: second.Lines, extras: extras{Flag: new(false)}}, {Cents: 5}} {
			_, err := pay(s, "secret", other, codec)
			equal(t, errors.Is(err, entity.ErrKeyReused) && !strings.Contains(err.Error(), "secret"), true)
			equal(t, entity.OutcomeOf(err), entity.Rejected)
		}
	}
	bothCodecs(t, func(t *testing.T, s *site, codec entity.Option) {
		equal(t, ok(pay(s, "secret", first, codec)), 1)
		equal(t, ok(pay(s, "secret", second, codec)), 1)
		equal(t, ok(pay(s, "secret", third, codec)), 1)
		reused(t, s, codec)
		equal(t, ok(pay(s, "b", second, codec)), 2)
		equal(t, ok(pay(s, "b", first, codec)), 2) // rolled back
		equal(t, ok(pay(s, "c", third, codec)), 3)
		equal(t, ok(pay(s, "c", first, codec)), 3)
	})
	bothCodecs(t, func(t *testing.T, s *site, codec entity.Option) {
		s.db = unversioned{store.NewMemory()}
		equal(t, ok(pay(s, "secret", first, codec)), 1)
		equal(t, ok(pay(s, "secret", second, codec)), 1)
		equal(t, ok(pay(s, "secret", third, codec)), 1)
		reused(t, s, codec)
	})
}

func TestKeysSurviveOmitempty(t *testing.T) {
	type plain struct {
		N    int
		Tags []string
	}
	type omitting struct {
		N    int      `json:",omitempty"`
		Tags []string `json:"tags,omitempty"`
	}
	bothCodecs(t, func(t *testing.T, s *site, codec entity.Option) {
		for i, tags := range [][]string{nil, {}, {"x"}} {
			equal(t, ok(pay(s, fmt.Sprint("up", i), plain{Tags: tags}, codec)), 2*i+1)
			equal(t, ok(pay(s, fmt.Sprint("up", i), omitting{Tags: tags}, codec)), 2*i+1)
			equal(t, ok(pay(s, fmt.Sprint("down", i), omitting{Tags: tags}, codec)), 2*i+2)
			equal(t, ok(pay(s, fmt.Sprint("down", i), plain{Tags: tags}, codec)), 2*i+2)
		}
	})
}

func TestRemovingAFieldFromASnapshot(t *testing.T) {
	type v1 struct{ Sum, Moves int }
	type v2 struct{ Sum int }
	old, current := func(x *v1) int { x.Sum++; x.Moves++; return x.Sum }, func(x *v2) int { x.Sum++; return x.Sum }
	first := entity.Upcast("state.v2", func(x v2) v1 { return v1{Sum: x.Sum} })
	second := []entity.Option{entity.StateName("state.v2"), entity.Upcast("state", func(x v2) v2 { return x })}
	onSite(t, "", func(t *testing.T, s *site) {
		equal(t, ok(count(s, 5, old, first)), 5)
		equal(t, ok(count(s, 5, current, second...)), 10)
		equal(t, ok(count(s, 1, old, first)), 11)
		equal(t, strings.Contains(s.logged(), "WARN"), false)
	})
}

func TestSandboxReportsAFailedRecovery(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		numbers, texts := entity.Stored[int]("t"), entity.Stored[string]("t")
		add := entity.Method(numbers, "do", func(n *int, _ entity.Ctx, _ entity.None) (int, error) { *n++; return *n, nil })
		read := entity.Method(texts, "do", func(*string, entity.Ctx, entity.None) (int, error) { return 0, nil })
		ok(add(t.Context(), release(sandbox, numbers), "a", entity.None{}))
		client, began := release(sandbox, texts), time.Now()
		for range 2 {
			_, err := read(t.Context(), client, "a", entity.None{})
			equal(t, errors.Is(err, persist.ErrUnreadable), true)
			equal(t, entity.OutcomeOf(err), entity.NotHandled)
		}
		equal(t, time.Since(began), 0)
		equal(t, ok(add(t.Context(), release(sandbox, numbers), "a", entity.None{})), 2)
	})
}

func TestRenamingAMethod(t *testing.T) {
	tier.Need(t, tier.Full)
	onSite(t, "", func(t *testing.T, s *site) {
		var pay entity.Op[int, int, int]
		release := func(name string, aliases ...string) *entity.Client[int] {
			typ := entity.Stored[int]("bill")
			pay = entity.Method(typ, name, func(sum *int, c entity.Ctx, n int) (int, error) {
				if n == 1 {
					pay.Remind(c, "fee", deliver.After(time.Hour), 100)
				}
				*sum += n
				return *sum, nil
			}).Alias(aliases...)
			return deploy(s, typ)
		}
		call := func(client *entity.Client[int], key string, n int) int {
			return ok(pay(entity.WithKey(t.Context(), key), client, "a", n))
		}
		equal(t, call(release("pay"), "k", 1), 1)

		release("charge")
		time.Sleep(3 * time.Second)
		contains(t, s.why(inbox.WaitStoredWork), "no node declares", `"pay"`, `"bill"`)

		client := release("charge", "pay")
		equal(t, call(client, "k", 1), 1)
		equal(t, call(client, "l", 2), 3)
		time.Sleep(3 * time.Second)
		equal(t, s.why(inbox.WaitStoredWork), "")
		time.Sleep(time.Hour)
		equal(t, call(client, "", 0), 103)

		client = release("pay", "charge") // the first step of the rename, which a rollback returns to
		equal(t, call(client, "l", 2), 3)
	})
	typ := entity.Stored[int]("bill")
	entity.Method(typ, "pay", func(*int, entity.Ctx, int) (int, error) { return 0, nil }).Alias("pay")
	_, err := typ.Schema()
	contains(t, err, `alias "pay"`)
}

func TestChangingStateWithoutEmit(t *testing.T) {
	type cart struct{ Items []string }
	typ := entity.EventSourced("cart", func(c *cart, e any) { c.Items = append(c.Items, e.(string)) }, entity.Event[string]("added"))
	op := entity.Method(typ, "do", func(x *cart, c entity.Ctx, steps string) (string, error) {
		for _, step := range steps {
			switch step {
			case 'e':
				c.Emit("lamp")
			case 'x':
				x.Items[0] += "!"
			case 'f':
				return "", ErrFunds
			}
		}
		return fmt.Sprint(x.Items), nil
	})
	check := func(t *testing.T, client *entity.Client[cart]) {
		ok(op(t.Context(), client, "a", "e"))
		for _, steps := range []string{"x", "xe", "ex", "xf"} {
			_, err := op(t.Context(), client, "a", steps)
			equal(t, errors.Is(err, persist.ErrUnjournaled), true)
			equal(t, ok(op(t.Context(), client, "a", "")), "[lamp]")
		}
	}
	onSite(t, "Roundtrip", func(t *testing.T, s *site) { check(t, deploy(s, typ)) })
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	check(t, ok(typ.In(sandbox)))
}
