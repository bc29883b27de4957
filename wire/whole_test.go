package wire_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/wire"
)

type UUID [16]byte

func (u UUID) MarshalText() ([]byte, error)  { return u[:], nil }
func (u *UUID) UnmarshalText(b []byte) error { copy(u[:], b); return nil }

type Account struct {
	UUID
	Balance int
}

type GenericAccount[T any] struct {
	UUID
	Balance T
}

type Declared struct {
	UUID
	Balance int
}

func (d Declared) MarshalText() ([]byte, error)  { return json.Marshal(d.Balance) }
func (d *Declared) UnmarshalText(b []byte) error { return json.Unmarshal(b, &d.Balance) }

type GenericDeclared[T any] struct {
	UUID
	Balance T
}

func (d GenericDeclared[T]) MarshalText() ([]byte, error)  { return json.Marshal(d.Balance) }
func (d *GenericDeclared[T]) UnmarshalText(b []byte) error { return json.Unmarshal(b, &d.Balance) }

type HalfDeclared struct {
	UUID
	Balance int
}

func (d HalfDeclared) MarshalText() ([]byte, error) { return json.Marshal(d.Balance) }

func travel[T any](c wire.Codec, m T) (T, error) {
	p, err := wire.NewProtocol[T](wire.Message("m", m, wire.With(c)))
	if err != nil {
		return m, err
	}
	return p.Roundtrip(m)
}

func wantRefused[T any](t *testing.T, c wire.Codec, m T, reason string) {
	t.Helper()
	if _, err := travel(c, m); !strings.Contains(fmt.Sprint(err), reason) {
		t.Errorf("%T by %s: %v, want %q", m, c.Name(), err, reason)
	}
}

func wantWhole[T comparable](t *testing.T, c wire.Codec, m T) {
	t.Helper()
	if got, err := travel(c, m); err != nil || got != m {
		t.Errorf("%T by %s: %v, %v; want %v", m, c.Name(), got, err, m)
	}
}

func TestPromotedMarshalerLosesNoField(t *testing.T) {
	type stamped struct {
		time.Time
		Balance int
	}
	const lost = "field Balance would be lost"
	for _, c := range []wire.Codec{wire.CBOR, wire.JSON} {
		wantRefused(t, c, Account{}, lost)
		wantRefused(t, c, &Account{}, lost)
		wantRefused(t, c, struct{ Account }{}, lost)
		wantRefused(t, c, map[string][]stamped{}, lost)
		wantRefused(t, c, GenericAccount[int]{}, lost)
		wantRefused(t, c, HalfDeclared{}, lost)
		wantRefused(t, c, struct{ *big.Int }{}, "nil at the receiver")
		wantWhole(t, c, Declared{Balance: 42})
		wantWhole(t, c, GenericDeclared[int]{Balance: 42})
		wantWhole(t, c, struct{ Declared }{Declared{Balance: 42}})
		wantWhole(t, c, struct{ netip.Addr }{netip.IPv6Loopback()})
	}
}

func TestTimeKeepsItsInstant(t *testing.T) {
	type inner struct{ At time.Time }
	type wrapped struct{ time.Time }
	type times struct {
		inner
		List    []*time.Time
		Map     map[time.Time][1]time.Time
		Wrapped wrapped
	}
	for _, c := range []wire.Codec{wire.CBOR, wire.JSON} {
		for _, offset := range []int{0, 30, -30, 1172, -2670, 19800, 30 * 3600} {
			zone := time.FixedZone("LMT", offset)
			at := time.Date(1900, 1, 2, 3, 4, 5, 6, zone)
			sent := times{inner{at}, []*time.Time{&at, nil}, map[time.Time][1]time.Time{at: {at}}, wrapped{at}}
			got, err := travel(c, sent)
			if err != nil || len(got.Map) != 1 {
				t.Fatalf("%s, offset %d: %v, %v", c.Name(), offset, got, err)
			}
			for key, elem := range got.Map {
				for _, back := range []time.Time{got.At, *got.List[0], key, elem[0], got.Wrapped.Time} {
					if !back.Equal(at) {
						t.Errorf("%s, offset %d: shifted by %v", c.Name(), offset, back.Sub(at))
					}
				}
			}
			if sent.List[0].Location() != zone || sent.Map[at][0].Location() != zone {
				t.Errorf("%s changed the sender's value", c.Name())
			}
		}
		wantRefused(t, c, time.Date(12000, 1, 1, 0, 0, 0, 0, time.UTC), "the year is outside")
	}
}

func TestListsAreLimitedBySizeOnly(t *testing.T) {
	entries := map[int]bool{}
	for i := range 140_000 {
		entries[i] = true
	}
	if got, err := travel(wire.CBOR, entries); err != nil || len(got) != len(entries) {
		t.Errorf("map: %d entries, %v", len(got), err)
	}
	if got, err := travel(wire.CBOR, make([]int, 140_000)); err != nil || len(got) != 140_000 {
		t.Errorf("list: %d elements, %v", len(got), err)
	}
	if err := wire.CBOR.Decode([]byte{0x9a, 0x7f, 0xff, 0xff, 0xf0, 1}, new([]int)); err == nil {
		t.Error("a length beyond the input was accepted")
	}
}

var ErrOverdrawn = wire.RegisterError("bank.overdrawn", errors.New("overdrawn"))

func ExampleRegisterError() {
	// var ErrOverdrawn = wire.RegisterError("bank.overdrawn", errors.New("overdrawn"))
	sent := wire.AppendError(nil, fmt.Errorf("debit 42: %w", ErrOverdrawn))

	err := wire.DecodeError(sent) // what an asker on another node receives
	fmt.Println(err, errors.Is(err, ErrOverdrawn))
	// Output: debit 42: overdrawn true
}

func TestErrorNameIsRegisteredOnce(t *testing.T) {
	defer func() {
		if r := recover(); !strings.Contains(fmt.Sprint(r), "belongs to another error") {
			t.Errorf("panic: %v", r)
		}
	}()
	_ = wire.RegisterError("bank.overdrawn", errors.New("overdrawn"))
}
