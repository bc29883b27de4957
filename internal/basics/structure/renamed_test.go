package structure_test

import (
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/wire"
)

// checkRename stores a value in the field Old, and reads it with types whose fields may have been omitted.
func checkRename[T any](t *testing.T, value T) {
	type stored struct{ Old T }
	type renamed struct {
		New T `json:",omitzero"`
	}
	type retagged struct {
		Old T `json:"old,omitzero"`
	}
	for _, codec := range []wire.Codec{wire.CBOR, wire.JSON} {
		data, err := codec.Append(nil, &stored{value})
		if err != nil {
			t.Fatal(err)
		}
		if got := renamedIn[renamed](t, codec, data); len(got) != 1 {
			t.Errorf("%s: a renamed %T gives %q, want its old name", codec.Name(), value, got)
		}
		if got := renamedIn[retagged](t, codec, data); len(got) != 0 {
			t.Errorf("%s: a %T with another tag gives %q, want no rename", codec.Name(), value, got)
		}
	}
}

func renamedIn[T any](t *testing.T, codec wire.Codec, data []byte) []string {
	t.Helper()
	encoding, err := erased.NewCodec[T]("value", codec)
	if err != nil {
		t.Fatal(err)
	}
	names, err := encoding.Fields().Renamed(data, structure.Writer{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// Without the writer's keys, a rename is found only if the new field could hold the stored data.
func TestAFieldOfAnyTypeCanHoldItsOwnData(t *testing.T) {
	type id [16]byte
	checkRename(t, true)
	checkRename(t, -1)
	checkRename(t, uint8(1))
	checkRename(t, 1.5)
	checkRename(t, "text")
	checkRename(t, new("text"))
	checkRename(t, []byte{1})
	checkRename(t, id{1})
	checkRename(t, &id{1})
	checkRename(t, []id{{1}})
	checkRename(t, [2]int{1, 2})
	checkRename(t, map[string]int{"a": 1})
	checkRename(t, struct{ N int }{1})
	checkRename(t, time.Second)
	checkRename(t, time.Unix(1, 0))
	checkRename(t, slog.LevelWarn)
	checkRename(t, netip.MustParseAddr("192.0.2.1"))
}

// These values look like zero when their type is not known, and would be read as nil.
func TestARenamedValueThatOnlyLooksLikeZeroIsFound(t *testing.T) {
	type consent struct{ Given *bool }
	checkRename(t, new(false))
	checkRename(t, new(0))
	checkRename(t, new(0.0))
	checkRename(t, new(""))
	checkRename(t, &struct{ N int }{})
	checkRename(t, consent{new(false)})
	checkRename(t, map[string]int{"a": 0})
}

func TestAZeroValueIsNoRename(t *testing.T) {
	type consent struct {
		Given *bool
		Count int
	}
	type stored struct {
		Flag    bool
		Limit   *int
		Consent consent
	}
	type current struct {
		Enabled  bool
		Maximum  *int
		Approval consent
	}
	for _, codec := range []wire.Codec{wire.CBOR, wire.JSON} {
		data, err := codec.Append(nil, &stored{})
		if err != nil {
			t.Fatal(err)
		}
		if got := renamedIn[current](t, codec, data); len(got) != 0 {
			t.Errorf("%s: got %q, want no rename", codec.Name(), got)
		}
	}
}

func TestRemovedBytesAreNoRenameBesideAList(t *testing.T) {
	type stored struct{ Hash []byte }
	type current struct {
		Names []string `json:",omitzero"`
	}
	data, err := wire.CBOR.Append(nil, &stored{[]byte{1}})
	if err != nil {
		t.Fatal(err)
	}
	if got := renamedIn[current](t, wire.CBOR, data); len(got) != 0 {
		t.Errorf("got %q, want no rename", got)
	}
}
