//go:build full || acceptance

package deploytest_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// A scrambled codec wraps another, and has a random nonce like one that encrypts.
type scrambled struct{ wire.Codec }

func (s scrambled) Name() string { return "scrambled-" + s.Codec.Name() }

func (s scrambled) Append(dst []byte, v any) ([]byte, error) {
	plain, err := s.Codec.Append(nil, v)
	slices.Reverse(plain)
	return slices.Concat(dst, []byte(rand.Text()[:8]), plain), err
}

func (s scrambled) Decode(data []byte, into any) error {
	plain := slices.Clone(data[8:])
	slices.Reverse(plain)
	return s.Codec.Decode(plain, into)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// deployed restarts a sandbox with a type, runs f as a method of its one entity, and returns the state.
func deployed[S any](s *entity.Sandbox, typ *entity.Type[S], f func(*S, entity.Ctx)) (state S) {
	op := entity.Method(typ, "run", func(s *S, c entity.Ctx, _ entity.None) (int, error) {
		if f != nil {
			f(s, c)
		}
		state = *s
		return 0, nil
	})
	s.Restart()
	must(op(context.Background(), must(typ.In(s)), "a", entity.None{}))
	return state
}

type (
	oldLine struct {
		wire.Unknown
		SKU string
	}
	oldCart struct {
		wire.Unknown
		Lines []oldLine
	}
	newLine struct{ SKU, Gift string }
	newCart struct {
		Lines  []newLine
		Coupon string
	}
)

func request(h http.Handler, method, path, body string) string {
	r, w := httptest.NewRequest(method, "http://localhost"+path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+token)
	r.Header.Set("Content-Type", "application/json")
	h.ServeHTTP(w, r)
	return fmt.Sprint(w.Code, " ", strings.TrimSpace(w.Body.String()))
}

const token = "a-token-of-sufficient-length-0123456789"

func TestOldCodeKeepsNewFields(t *testing.T) {
	for _, codec := range []wire.Codec{wire.CBOR, scrambled{wire.CBOR}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, db := t.Context(), store.NewMemory()
			shared := func(_ int, c *troupe.Config) { c.Store = db }
			before := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[oldCart], error) {
				return entity.Stored[oldCart]("cart", entity.Codec(codec)).Join(n)
			}, shared)
			time.Sleep(time.Minute) // its build is recorded, so its return is a rollback
			must(0, before.Leave(0))
			carts := entity.Stored[newCart]("cart", entity.Codec(codec), entity.Changes())
			set := entity.Method(carts, "set", func(s *newCart, _ entity.Ctx, to newCart) (was newCart, _ error) {
				was, *s = *s, to
				return was, nil
			})
			join := func(n *troupe.Node) (*entity.Client[newCart], error) { return carts.Join(n) }
			cluster := troupetest.New(t, 1, join, shared)
			for i := range 10 {
				must(set(ctx, cluster.App(0), fmt.Sprint(i), newCart{[]newLine{{"a", "A"}, {"b", "B"}, {"c", "C"}}, "secret"}))
			}
			must(0, cluster.Leave(0))

			changeCartsWithOldCode(t, codec, shared)

			client := troupetest.New(t, 1, join, shared).App(0)
			for i := range 10 {
				for id, want := range map[string]string{fmt.Sprint(i): "{[{d C}] secret}", fmt.Sprint("to", i): "{[{a A} {e }] }"} {
					var last any
					for e, err := range projection.Events(ctx, client, id, 0) {
						last = must(e, err).Value
					}
					if got := must(set(ctx, client, id, newCart{})); fmt.Sprint(got) != want || fmt.Sprint(last) != want {
						t.Errorf("%s: cart %s is %v and its last change %v, want %s", codec.Name(), id, got, last, want)
					}
				}
			}
		})
	}
}

// changeCartsWithOldCode uses transactions between three nodes, an undo, repairs and HTTP.
func changeCartsWithOldCode(t *testing.T, codec wire.Codec, shared troupetest.Option) {
	carts := entity.Stored[oldCart]("cart", entity.Codec(codec), entity.Changes())
	add := entity.Method(carts, "add", func(s *oldCart, _ entity.Ctx, l oldLine) (oldCart, error) {
		s.Lines = append(s.Lines, l)
		return *s, nil
	})
	const errUndone = entity.Error("undone")
	move := entity.Transaction(carts, "move", func(s *oldCart, c entity.Ctx, fail bool) (oldCart, error) {
		other, err := add(c, carts.On(c), "to"+c.ID(), s.Lines[0])
		s.Lines = s.Lines[1:]
		if fail {
			return other, errUndone
		}
		return other, err
	})
	cluster := troupetest.New(t, 3, func(n *troupe.Node) (*entity.Client[oldCart], error) { return carts.Join(n) }, shared)
	defer cluster.Close()
	api := gateway.New(gateway.AllowAll)
	gateway.Post(api, "/carts/{id}", cluster.App(1), add, gateway.AllowUnknownFields())
	ops := must(manage.Handler(cluster.Node(2), manage.Options{Token: token, AllowRepairs: true, OpenReads: true}))
	for i := range 10 {
		id := fmt.Sprint(i)
		if _, err := move(t.Context(), cluster.App(0), id, true); !errors.Is(err, errUndone) {
			t.Fatal(err)
		}
		must(move(t.Context(), cluster.App(0), id, false))
		for _, patch := range []string{
			`{"base":{"Lines":[{"SKU":"b"},{"SKU":"c"}]},"state":{"Lines":[{"SKU":"b"},{"SKU":"d"}]}}`,
			`{"base":{"Lines":[{"SKU":"b"},{"SKU":"d"}]},"state":{"Lines":[{"SKU":"d"}]}}`,
		} {
			if got := request(ops, "PUT", "/entity/state?type=cart&id="+id, patch); !strings.HasPrefix(got, "20") {
				t.Fatalf("the repair %s: %s", patch, got)
			}
		}
		got := request(api, "POST", "/carts/to"+id, `{"SKU":"e","Gift":"x","UnknownFields":"x","troupe.unknown":"x","Unknown":{"UnknownFields":"x"}}`)
		if want := `200 {"Lines":[{"SKU":"a"},{"SKU":"e"}]}`; got != want {
			t.Errorf("the reply is %s, want %s", got, want)
		}
	}
	if doc := request(api, "GET", "/openapi.json", ""); !strings.Contains(doc, "SKU") || strings.Contains(doc, `"Unknown`) {
		t.Errorf("the OpenAPI document must have SKU and nothing of wire.Unknown: %s", doc)
	}
}

func keyedCall[A any](s *entity.Sandbox, codec wire.Codec, arg A) (int, error) {
	typ := entity.Stored[int]("counter", entity.Codec(codec))
	op := entity.Method(typ, "count", func(n *int, _ entity.Ctx, _ A) (int, error) {
		*n++
		return *n, nil
	})
	s.Restart()
	return op(entity.WithKey(context.Background(), "key"), must(typ.In(s)), "a", arg)
}

func TestEmbeddingUnknownChangesNoHashOfARetry(t *testing.T) {
	for _, codec := range []wire.Codec{wire.CBOR, scrambled{wire.CBOR}} {
		s := entity.NewStrictSandbox()
		defer s.Close()
		var forwarded oldLine // with a newer release's field, which is not set
		must(0, wire.CBOR.Decode(must(wire.CBOR.Append(nil, newLine{SKU: "a"})), &forwarded))
		must(keyedCall(s, codec, newLine{SKU: "a"}))
		for _, arg := range []oldLine{{SKU: "a"}, forwarded} {
			if n, err := keyedCall(s, codec, arg); n != 1 || err != nil {
				t.Errorf("%s: the retry with %+v gives %d and error %v, want 1", codec.Name(), arg, n, err)
			}
		}
	}
}

func TestAnEventSourcedStateKeepsNoUnknownField(t *testing.T) {
	newer := func(o ...entity.Option) *entity.Type[newCart] {
		apply := func(s *newCart, e any) { s.Lines, s.Coupon = append(s.Lines, e.(newLine)), e.(newLine).SKU }
		return entity.EventSourced("cart", apply, append(o, entity.Event[newLine]("added"), entity.SnapshotEvery(2))...)
	}
	replayed := 0
	older := func(o ...entity.Option) *entity.Type[oldCart] {
		apply := func(s *oldCart, e any) { s.Lines, replayed = append(s.Lines, e.(oldLine)), replayed+1 }
		return entity.EventSourced("cart", apply, append(o, entity.Event[oldLine]("added"), entity.SnapshotEvery(2))...)
	}
	emit := func(_ *newCart, c entity.Ctx) { c.Emit(newLine{"a", "A"}) }
	want := oldCart{Lines: []oldLine{{SKU: "a"}, {SKU: "a"}}}
	for _, codec := range []entity.Option{entity.Codec(wire.CBOR), entity.Codec(scrambled{wire.CBOR})} {
		s := entity.NewStrictSandbox()
		defer s.Close()
		deployed(s, newer(codec), emit)
		deployed(s, newer(codec), emit)
		replayed = 0
		if got := deployed(s, older(codec), nil); !reflect.DeepEqual(got, want) || replayed != 2 {
			t.Errorf("old code has %+v after %d events, want %+v after 2", got, replayed, want)
		}

		// Old code must be able to read the snapshot that it has made of a newer event.
		s = entity.NewStrictSandbox()
		defer s.Close()
		deployed(s, newer(codec, entity.KeepEvents(1)), emit)
		deployed(s, older(codec, entity.KeepEvents(1)), func(_ *oldCart, c entity.Ctx) { c.Emit(oldLine{SKU: "a"}) })
		if got := deployed(s, older(codec, entity.KeepEvents(1)), nil); !reflect.DeepEqual(got, want) {
			t.Errorf("with KeepEvents, old code has %+v, want %+v", got, want)
		}
	}
}
