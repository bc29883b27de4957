package structure_test

import (
	"log/slog"
	"net"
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
	checkRename(t, map[string]*int{"a": nil})
	checkRename(t, map[string]consent{"a": {}})
	checkRename(t, &struct{}{})
	checkRename(t, new([]byte{}))
	checkRename(t, new([16]byte{}))
	checkRename(t, new(netip.Addr{}))
	checkRename(t, new(net.IP{}))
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

// checkRemoval stores a value in a field, and reads it with a type that has only an omitted field of the type Other.
func checkRemoval[Other, T any](t *testing.T, value T) {
	type stored struct{ Removed T }
	type current struct {
		Other Other `json:",omitzero"`
	}
	for _, codec := range []wire.Codec{wire.CBOR, wire.JSON} {
		data, err := codec.Append(nil, &stored{value})
		if err != nil {
			t.Fatal(err)
		}
		if got := renamedIn[current](t, codec, data); len(got) != 0 {
			t.Errorf("%s: a removed %T beside a %T gives %q, want no rename", codec.Name(), value, *new(Other), got)
		}
	}
}

func TestARemovedValueIsNoRenameBesideAFieldThatCannotHaveStoredIt(t *testing.T) {
	type address struct {
		Street string
		Zip    int
	}
	checkRemoval[*time.Time](t, false)
	checkRemoval[*time.Time](t, 0)
	checkRemoval[*time.Time](t, "")
	checkRemoval[*time.Time](t, address{})
	checkRemoval[*net.IP](t, false)
	checkRemoval[*[]byte](t, 0)
	checkRemoval[*struct{ Number string }](t, address{})
	checkRemoval[map[string]string](t, address{})
	checkRemoval[*int](t, [16]byte{})
	checkRemoval[[16]byte](t, []byte("abc"))
}

// CBOR writes the zero time as null, so only JSON can tell this pointer from nil.
func TestARenamedPointerToTheZeroTimeIsFound(t *testing.T) {
	type current struct {
		New *time.Time `json:",omitzero"`
	}
	if got := renamedIn[current](t, wire.JSON, []byte(`{"Old":"0001-01-01T00:00:00Z"}`)); len(got) != 1 {
		t.Errorf("got %q, want the old name", got)
	}
}
