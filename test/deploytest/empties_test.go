//go:build full || acceptance

package deploytest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net/netip"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// plainJSON is a codec that does not wrap a built-in one.
type plainJSON struct{}

func (plainJSON) Name() string { return "plain-json" }

func (plainJSON) Append(dst []byte, v any) ([]byte, error) {
	data, err := json.Marshal(v)
	return append(dst, data...), err
}

func (plainJSON) Decode(data []byte, into any) error { return json.Unmarshal(data, into) }

// indentedJSON is plainJSON with the options of an encoder.
type indentedJSON struct{ plainJSON }

func (indentedJSON) Append(dst []byte, v any) ([]byte, error) {
	out := bytes.NewBuffer(dst)
	encoder := json.NewEncoder(out)
	encoder.SetIndent("", " ")
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(v)
	return out.Bytes(), err
}

type shelf struct {
	Items map[string]int `json:",omitempty"`
}

type depot struct {
	Labels  []string         `json:",omitempty"`
	Shelves map[string]shelf `json:",omitempty"`
}

func reloads[S any](t *testing.T, codec wire.Codec, want S) {
	t.Helper()
	s := entity.NewStrictSandbox()
	defer s.Close()
	stored := func() *entity.Type[S] { return entity.Stored[S]("stored", entity.Codec(codec)) }
	sourced := func() *entity.Type[S] {
		return entity.EventSourced("sourced", func(s *S, _ any) { *s = want }, entity.Codec(codec), entity.Event[int]("set"), entity.SnapshotEvery(1))
	}
	deployed(s, stored(), func(s *S, _ entity.Ctx) { *s = want })
	deployed(s, sourced(), func(_ *S, c entity.Ctx) { c.Emit(1) })
	for _, typ := range []*entity.Type[S]{stored(), sourced()} {
		if got := deployed(s, typ, nil); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %#v, want %#v", codec.Name(), got, want)
		}
	}
}

func TestAStateReloadsWithItsEmptyMapsAndLists(t *testing.T) {
	empty := shelf{map[string]int{}}
	for _, codec := range []wire.Codec{wire.CBOR, wire.JSON, scrambled{wire.CBOR}, scrambled{wire.JSON}, plainJSON{}, indentedJSON{}} {
		reloads(t, codec, empty)
		reloads(t, codec, depot{[]string{}, map[string]shelf{"<empty>": empty, "nil": {}}})
	}
}

// Behind an application's codec, a state may have a type that the built-in codecs refuse.
func TestAnUnusualStateReloadsBehindACodec(t *testing.T) {
	type Base struct {
		*Base
		N    int
		Tags []string `json:",omitempty"`
	}
	type tree struct {
		*Base
		Any      any
		Items    map[string]int `json:",omitempty"`
		Children []tree
	}
	for _, codec := range []wire.Codec{scrambled{wire.CBOR}, plainJSON{}} {
		reloads(t, codec, tree{Any: "a", Items: map[string]int{}, Children: []tree{{Base: &Base{N: 1, Tags: []string{}}, Items: map[string]int{}}}})
	}
}

// A retry is recognized by the bytes of its argument, which must be those of earlier releases.
func TestOnlyStatesAreEncodedWithTheirEmptyMaps(t *testing.T) {
	empty := shelf{map[string]int{}}
	reloads(t, scrambled{wire.JSON}, empty)
	if got := must(wire.JSON.Append(nil, empty)); string(got) != "{}" {
		t.Errorf("got %s, want {}", got)
	}
}

func TestAMapThatOnActivateMakesIsNoChange(t *testing.T) {
	for _, codec := range []wire.Codec{wire.CBOR, wire.JSON, scrambled{wire.CBOR}, plainJSON{}} {
		synctest.Test(t, func(t *testing.T) {
			typ := entity.Stored[shelf]("shelf", entity.Codec(codec), entity.Changes())
			entity.OnActivate(typ, func(s *shelf, _ entity.Ctx) (func(), error) {
				if s.Items == nil {
					s.Items = map[string]int{}
				}
				return nil, nil
			})
			run := entity.Method(typ, "run", func(s *shelf, c entity.Ctx, action string) (int, error) {
				switch action {
				case "put":
					s.Items["pen"]++
				case "reject":
					s.Items["pen"]++
					return 0, entity.Error("rejected")
				case "delete":
					c.Delete()
				}
				return s.Items["pen"], nil
			})
			client := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[shelf], error) { return typ.Join(n) }, func(_ int, c *troupe.Config) { c.Store = store.NewMemory() }).App(0)
			for i, step := range []struct {
				action string
				listed int
			}{{"count", 0}, {"reject", 0}, {"count", 0}, {"put", 1}, {"delete", 0}, {"count", 0}, {"put", 1}} {
				_, err := run(t.Context(), client, "a", step.action)
				listed := 0
				for _, err := range client.IDs(t.Context(), "") {
					listed += must(1, err)
				}
				if listed != step.listed || (err != nil) != (step.action == "reject") {
					t.Errorf("%s, step %d (%s): %d entities are listed, want %d; error %v", codec.Name(), i, step.action, listed, step.listed, err)
				}
			}
		})
	}
}

func TestResettingTheMapThatOnActivateHasMadeIsNoChange(t *testing.T) {
	for _, codec := range []wire.Codec{wire.CBOR, wire.JSON, scrambled{wire.CBOR}, plainJSON{}} {
		synctest.Test(t, func(t *testing.T) {
			typ := entity.Stored[depot]("depot", entity.Codec(codec), entity.Changes())
			entity.OnActivate(typ, func(s *depot, _ entity.Ctx) (func(), error) {
				if s.Shelves == nil {
					s.Shelves = map[string]shelf{}
				}
				return nil, nil
			})
			run := entity.Method(typ, "run", func(s *depot, c entity.Ctx, action string) (int, error) {
				switch action {
				case "reset":
					*s = depot{}
				case "reject":
					*s = depot{}
					return 0, entity.Error("rejected")
				case "label":
					s.Labels = []string{"new"}
				case "drop":
					s.Shelves = nil
				case "delete":
					c.Delete()
				}
				return 0, nil
			})
			db := store.NewMemory()
			cluster := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[depot], error) { return typ.Join(n) }, func(_ int, c *troupe.Config) { c.Store = db })
			for actions, writes := range map[string]int64{
				"reset":                          0,
				"read reset reset read":          0,
				"reject reset":                   0,
				"reset reject read":              0,
				"label delete reset":             2,
				"label reset":                    2,
				"label drop":                     2, // the first write has stored the map
				"label drop restart drop":        2,
				"label reset restart read reset": 2,
				"label drop restart reset":       3,
			} {
				for action := range strings.FieldsSeq(actions) {
					if action == "restart" {
						must(0, errors.Join(cluster.Leave(0), cluster.Restart(0)))
					} else if _, err := run(t.Context(), cluster.App(0), actions, action); (err != nil) != (action == "reject") {
						t.Errorf("%s, %s: %s returned %v", codec.Name(), actions, action, err)
					}
				}
				stored := must(db.Load(t.Context(), cluster.App(0).Feed().Ring(), []driver.Query{{Entity: actions, Limit: 1}}))[0]
				if stored.Head != writes {
					t.Errorf("%s, %s: got %d writes, want %d", codec.Name(), actions, stored.Head, writes)
				}
			}
		})
	}
}

// This is the price of keeping empty maps: the state differs from the zero one, as it does without omitempty.
func TestAMethodThatOnlyMakesAMapCreatesItsEntity(t *testing.T) {
	s := entity.NewStrictSandbox()
	defer s.Close()
	deployed(s, entity.Stored[shelf]("shelf"), func(s *shelf, _ entity.Ctx) { s.Items = map[string]int{} })
	if got := deployed(s, entity.Stored[shelf]("shelf"), nil); got.Items == nil {
		t.Error("the map was not stored")
	}
}

func TestACheckReportsANewStructWithAnEmptyMapInAPrunedSnapshot(t *testing.T) {
	type withShelf struct {
		N     int
		Shelf shelf
	}
	for _, items := range []map[string]int{nil, {}} {
		url := "sqlite:" + filepath.Join(t.TempDir(), "a.db")
		must(0, deploy(t, url, "troupe", func(n *app.Node) (func(context.Context), error) { // so that the check is one of a rollback
			_, err := pruned.Join(n.Node)
			return func(context.Context) {}, err
		})())
		n, _, stop, err := app.Embed(t.Context(), app.Service{}, "-store", url, "-listen", "127.0.0.1:0", "-log", "error")
		must(0, err)
		newer, payNewer := accountsOf("pruned", func(s *withShelf, _ any) { s.N, s.Shelf.Items = s.N+1, items }, entity.SnapshotEvery(3), entity.KeepEvents(1))
		client := must(newer.Join(n.Node, n.Sharding))
		for range 4 {
			must(payNewer(t.Context(), client, "ann", 3))
		}
		must(0, stop())
		_, err = app.Check(t.Context(), settings(url), joining(pruned))
		if items == nil {
			must(0, err)
			continue
		}
		wantText(t, err, "pruned", "ann", "Shelf", "would not load")
	}
}

type (
	taggedLine[P any] struct {
		SKU   string
		Notes []string `json:",omitempty"`
		Price P
	}
	untaggedLine[P any] struct {
		SKU   string
		Notes []string
		Price P
	}
	largeOrder[L any] struct {
		Changes int
		Lines   map[string]L
	}
)

// commandOn returns a function that runs one command on an order with 2,000 lines.
func commandOn[L any](b testing.TB, codec wire.Codec, line L) func() {
	return commandOf(b, codec, func(o *largeOrder[L]) {
		o.Changes++
		fillLines(&o.Lines, line)
	})
}

func fillLines[L any](lines *map[string]L, line L) {
	if *lines == nil {
		*lines = map[string]L{}
		for i := range 2000 {
			(*lines)[fmt.Sprint("line-", i)] = line
		}
	}
}

func commandOf[S any](b testing.TB, codec wire.Codec, edit func(*S)) func() {
	node := must(troupe.Start(b.Context(), troupe.Config{Store: store.NewMemory(), Log: slog.New(slog.DiscardHandler)}))
	b.Cleanup(node.Kill)
	typ := entity.Stored[S]("order", entity.Codec(codec))
	change := entity.Method(typ, "change", func(s *S, _ entity.Ctx, _ entity.None) (int, error) { edit(s); return 0, nil })
	client := must(typ.Join(node))
	return func() { must(change(b.Context(), client, "a", entity.None{})) }
}

// A period has its own idea of zero.
type period struct{ From, To int }

func (p period) IsZero() bool { return p.From == p.To }

func TestAFieldWithOmitzeroDoesNotSlowDownTheRestOfItsState(t *testing.T) {
	type optional struct {
		Paid    time.Time         `json:",omitzero"`
		Shipped time.Time         `json:",omitempty,omitzero"`
		Count   int               `json:"count,omitzero"`
		Tags    []string          `json:",omitzero"`
		Shelf   struct{ Row int } `json:",omitzero"`
	}
	tagged, untagged := taggedLine[int]{"pen", []string{}, 100}, untaggedLine[int]{"pen", []string{}, 100}
	for name, commands := range map[string][2]func(){
		"a time":                  {commandBeside(t, time.Time{}, tagged), commandOn(t, wire.CBOR, tagged)},
		"a number":                {commandBeside(t, 7, tagged), commandOn(t, wire.CBOR, tagged)},
		"a marshaler":             {commandBeside(t, netip.IPv6Loopback(), tagged), commandOn(t, wire.CBOR, tagged)},
		"its own IsZero":          {commandBeside(t, period{3, 3}, tagged), commandOn(t, wire.CBOR, tagged)},
		"a struct of such fields": {commandBeside(t, optional{Count: 1}, tagged), commandOn(t, wire.CBOR, tagged)},
		"in each line":            {commandOn(t, wire.CBOR, taggedLine[optional]{"pen", []string{}, optional{}}), commandOn(t, wire.CBOR, tagged)},
		"without empty lists":     {commandBeside(t, period{3, 4}, untagged), commandOn(t, wire.CBOR, untagged)},
	} {
		if with, without := testing.AllocsPerRun(10, commands[0]), testing.AllocsPerRun(10, commands[1]); with > without*1.25+20 {
			t.Errorf("%s: a command allocates %v times with omitzero, and %v times without", name, with, without)
		}
	}
}

type orderWith[F, L any] struct {
	Changes int
	Field   F `json:",omitzero"`
	Lines   map[string]L
}

// commandBeside is commandOn for an order that also has a field with omitzero.
func commandBeside[F, L any](t *testing.T, field F, line L) func() {
	return commandOf(t, wire.CBOR, func(o *orderWith[F, L]) {
		o.Changes, o.Field = o.Changes+1, field
		fillLines(&o.Lines, line)
	})
}

func compareTags[P any](codec wire.Codec, price P) func(*testing.B) {
	return func(b *testing.B) {
		commands := [2]func(){commandOn(b, codec, taggedLine[P]{"pen", []string{}, price}), commandOn(b, codec, untaggedLine[P]{"pen", []string{}, price})}
		quickest := [2]time.Duration{time.Hour, time.Hour}
		for b.Loop() {
			for i, command := range commands {
				began := time.Now()
				command()
				quickest[i] = min(quickest[i], time.Since(began))
			}
		}
		b.ReportMetric(float64(quickest[0])/float64(quickest[1]), "tagged/untagged")
	}
}

// BenchmarkEmptyListsWithOmitempty compares a command on 2,000 empty lists with the tag and without it.
func BenchmarkEmptyListsWithOmitempty(b *testing.B) {
	b.Run("cbor", compareTags(wire.CBOR, 100))
	b.Run("wrapped cbor", compareTags(scrambled{wire.CBOR}, 100))
	b.Run("cbor with a marshaler", compareTags(wire.CBOR, big.NewInt(100)))
	b.Run("json", compareTags(wire.JSON, 100))
}
