//go:build full || acceptance

package deploytest_test

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"

	"github.com/troupe-go/troupe/entity"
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
