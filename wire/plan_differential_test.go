package wire

import (
	"bytes"
	"errors"
	"math"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"strconv"
	"testing"
	"time"

	"github.com/x448/float16"

	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

// A UUID has the binary encoding of uuid.UUID. Package internal/e2e tests the real type.
type UUID [16]byte

func init() { uuidPackage = reflect.TypeFor[UUID]().PkgPath() }

func (u UUID) MarshalBinary() ([]byte, error) { return u[:], nil }

func (u *UUID) UnmarshalBinary(data []byte) error {
	if len(data) != len(u) {
		return errors.New("invalid UUID")
	}
	copy(u[:], data)
	return nil
}

// A generator makes random types that have a plan, and random values of them.
type generator struct{ *rand.Rand }

func pick[T any](g generator, of ...T) T { return of[g.IntN(len(of))] }

func (g generator) typ(depth int) reflect.Type {
	switch g.IntN(8) * min(depth, 1) {
	case 1:
		return reflect.SliceOf(g.typ(depth - 1))
	case 2:
		return reflect.ArrayOf(g.IntN(3), g.typ(depth-1))
	case 3:
		return reflect.PointerTo(g.typ(depth - 1))
	case 4:
		return reflect.MapOf(reflect.TypeOf(pick[any](g, "", word(""), int16(0), uint(0), UUID{})), g.typ(depth-1))
	case 5, 6, 7:
		var fields []reflect.StructField
		for _, name := range []string{"Long", "B", "A", "Ab"}[g.IntN(5):] {
			f := reflect.StructField{Name: name, Type: g.typ(depth - 1)}
			number := map[string]string{"Long": "300", "B": "0", "A": "24", "Ab": "2"}[name]
			f.Tag = reflect.StructTag(pick(g, "", `json:",omitempty"`, `cbor:"x`+name+`,omitempty"`,
				`cbor:"`+number+`,keyasint"`, `cbor:"`+number+`,keyasint,omitempty"`, `cbor:"`+number+`,omitzero,keyasint"`,
				`json:",omitzero"`, `json:",omitempty,omitzero"`, `json:",omitzero,string,omitempty"`))
			fields = append(fields, f)
		}
		return reflect.StructOf(fields)
	}
	return reflect.TypeOf(pick[any](g, false, int8(0), 0, byte(0), uint32(0), float32(0), 0.0, "", time.Time{}, UUID{}, map[string]string{},
		interval{}, level(0), bag{}, names{}))
}

// These types have their own IsZero, which differs from that of package reflect.
type (
	interval struct{ From, To bool }
	level    int
	bag      struct {
		Items []bool `json:",omitempty"`
		Open  bool
	}
	names []string
)

func (i interval) IsZero() bool { return i.From == i.To }
func (l *level) IsZero() bool   { return *l < 0 }
func (b bag) IsZero() bool      { return len(b.Items) == 0 }
func (n names) IsZero() bool    { return len(n) < 2 }

func (g generator) fill(v reflect.Value) {
	switch t, n := v.Type(), g.IntN(4); {
	case g.IntN(6) == 0:
	case t == reflect.TypeFor[time.Time]():
		zone := pick(g, time.UTC, time.FixedZone("", -19800), time.FixedZone("", 17), time.FixedZone("", 90000))
		v.Set(reflect.ValueOf(time.Unix(g.Int64N(3e11)-7e10, pick[int64](g, 0, 5e8, 123456789)).In(zone)))
	case v.CanInt():
		v.SetInt(int64(g.Uint64()) >> g.IntN(64))
	case v.CanUint():
		v.SetUint(g.Uint64() >> g.IntN(64))
	case v.CanFloat():
		v.SetFloat(pick(g, math.Copysign(0, -1), 1.5, 1e-40, math.Inf(-1), g.NormFloat64(), float64(g.Float32()), 1e300))
	case t.Kind() == reflect.Bool:
		v.SetBool(true)
	case t.Kind() == reflect.String:
		v.SetString(pick(g, "a", "b", "aa", "\xff", "more than twenty-three bytes"))
	case t.Kind() == reflect.Pointer:
		v.Set(g.value(t.Elem()).Addr())
	case t.Kind() == reflect.Map:
		for v.Set(reflect.MakeMap(t)); n > 0; n-- {
			v.SetMapIndex(g.value(t.Key()), g.value(t.Elem()))
		}
	case t.Kind() == reflect.Struct:
		for i := range t.NumField() {
			g.fill(v.Field(i))
		}
	case t.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(t, n, n))
		fallthrough
	default:
		for i := range v.Len() {
			g.fill(v.Index(i))
		}
	}
}

func (g generator) value(t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	g.fill(v)
	return v
}

// comparePlan encodes v both ways, and then decodes the result before and after each edit, which is
// a position and a byte. It reports whether the plan did the work.
func comparePlan(t *testing.T, v reflect.Value, edits []byte) bool {
	t.Helper()
	p := planOf(CBOR, v.Type())
	data := p.encode(nil, v.Addr().UnsafePointer())
	if data == nil {
		return false
	}
	if want, err := CBOR.Append(nil, v.Interface()); err != nil || !bytes.Equal(data, want) {
		t.Fatalf("%#v\nplan    %x\nlibrary %x, %v", v, data, want, err)
	}
	read := func() bool {
		got, want := reflect.New(v.Type()), reflect.New(v.Type())
		if !p.decode(data, got.UnsafePointer()) {
			return false
		}
		if err := CBOR.Decode(data, want.Interface()); err != nil || !reflect.DeepEqual(got.Interface(), want.Interface()) {
			t.Fatalf("%x\nplan    %#v\nlibrary %#v, %v", data, got.Elem(), want.Elem(), err)
		}
		return true
	}
	ok := read()
	for ; len(edits) > 1; edits = edits[2:] {
		data[int(edits[0])%len(data)] = edits[1]
		read()
	}
	return ok
}

func TestPlansOfRandomTypesMatchTheLibrary(t *testing.T) {
	const types = 3000
	g, planned := generator{rand.New(rand.NewPCG(1, 2))}, 0
	for range types {
		if comparePlan(t, g.value(g.typ(3)), []byte{byte(g.Int()), pick(g, cborNull, byte(g.Int()))}) {
			planned++
		}
	}
	if planned < types*8/10 {
		t.Errorf("only %d of %d values took the fast path", planned, types)
	}
}

// A day gets its marshaler from the embedded time, and a price has one with a pointer receiver.
type (
	day   struct{ time.Time }
	price struct{ cents int }
)

func (p *price) MarshalText() ([]byte, error) {
	if p.cents < 0 {
		panic("negative")
	}
	return []byte(strconv.Itoa(p.cents)), nil
}

func TestExactPlansCallMarshalersAsTheLibraryDoes(t *testing.T) {
	type line struct {
		Big     *big.Int
		Day     day
		Price   price
		Prices  map[string]price
		Address netip.Addr
		Paid    time.Time `json:",omitempty"`
	}
	odd := time.Unix(1e9, 0).In(time.FixedZone("", 17))
	for _, v := range []line{{}, {big.NewInt(-5), day{odd}, price{7}, map[string]price{"a": {8}}, netip.IPv6Loopback(), odd.UTC()}, {Price: price{-1}}} {
		got := CBOR.(structure.ExactAppender).AppendExact(nil, &v)
		if want, _ := appendValue(CBOR, nil, v); !bytes.Equal(got, want) {
			t.Errorf("%v\nplan    %x\nlibrary %x", v, got, want)
		}
	}
}

// A label is empty if its text is, and its IsZero can panic.
type label struct{ text string }

func (l label) MarshalText() ([]byte, error) { return []byte(l.text), nil }

func (l label) IsZero() bool { return l.text[0] == '-' }

func TestExactPlansOmitMarshalersAsTheLibraryDoes(t *testing.T) {
	type line struct {
		Big     big.Int    `json:",omitempty"`
		Day     day        `json:",omitzero"`
		Address netip.Addr `json:",omitempty"`
		Price   price      `json:",omitzero"`
		Note    label      `json:",omitempty"`
		Label   label      `json:",omitzero"`
	}
	for _, v := range []line{
		{},
		{Label: label{"-"}},
		{Label: label{"a"}, Day: day{time.Time{}.Local()}},
		{*big.NewInt(1), day{time.Unix(1e9, 0).UTC()}, netip.IPv6Loopback(), price{7}, label{"b"}, label{"a"}},
	} {
		got := CBOR.(structure.ExactAppender).AppendExact(nil, &v)
		if want, _ := appendValue(CBOR, nil, v); !bytes.Equal(got, want) {
			t.Errorf("%v\nplan    %x\nlibrary %x", v, got, want)
		}
	}
}

// The head of a map shrinks if fewer than 24 or 256 fields remain.
func TestPlansOfWideStructsMatchTheLibrary(t *testing.T) {
	var fields []reflect.StructField
	for i := range 260 {
		fields = append(fields, reflect.StructField{Name: "F" + strconv.Itoa(i), Type: reflect.TypeFor[int](), Tag: `json:",omitzero"`})
	}
	v := reflect.New(reflect.StructOf(fields)).Elem()
	for i := range fields {
		v.Field(i).SetInt(1)
		if !comparePlan(t, v, nil) {
			t.Fatalf("with %d fields set, the plan was not used", i+1)
		}
	}
}

func TestExactPlansWriteWhatRestoreGives(t *testing.T) {
	g, restored := generator{rand.New(rand.NewPCG(5, 6))}, 0
	for range 10_000 {
		v := g.value(g.typ(4))
		got := CBOR.(structure.ExactAppender).AppendExact(nil, v.Addr().Interface())
		if got == nil {
			continue
		}
		want, err := CBOR.Append(nil, v.Interface())
		if find := describe(CBOR, v.Type()).EmptiesFinder(v.Type(), CBOR.Append); find != nil && find(v) != nil {
			want = structure.Restore(want, find(v))
			restored++
		}
		if err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%#v\nplan     %x\nrestored %x, %v", v, got, want, err)
		}
	}
	if restored < 200 {
		t.Errorf("only %d values had empties", restored)
	}
}

func TestPlansOfEmbeddedStructsMatchTheLibrary(t *testing.T) {
	g, planned := generator{rand.New(rand.NewPCG(3, 4))}, 0
	for range 3000 {
		typ := g.typ(2)
		if typ.Kind() != reflect.Struct || typ.NumMethod() > 0 {
			continue
		}
		for range 1 + g.IntN(2) { // the outer field may hide an inner one
			typ = reflect.StructOf([]reflect.StructField{
				{Name: pick(g, "A", "Aa", "C", "Longer"), Type: g.typ(1), Tag: pick[reflect.StructTag](g, "", "", "", `cbor:"2"`, `json:"xB"`)},
				{Name: "Embedded", Type: typ, Anonymous: true, Tag: pick[reflect.StructTag](g, "", "", "", `json:"named"`)},
			})
		}
		if comparePlan(t, g.value(typ), []byte{byte(g.Int()), pick(g, cborNull, byte(g.Int()))}) {
			planned++
		}
	}
	if planned < 300 {
		t.Errorf("only %d values took the fast path", planned)
	}
}

func TestPlanMatchesTheLibraryAroundEveryHalfFloat(t *testing.T) {
	tier.Need(t, tier.Full)
	for bits := range 1 << 16 {
		f := float16.Frombits(uint16(bits)).Float32()
		comparePlan(t, reflect.ValueOf(&[3]float32{f, f / 2, math.Nextafter32(f, 0)}).Elem(), nil)
	}
}

func FuzzPlansOfRandomTypes(f *testing.F) {
	f.Add(uint16(1), uint64(2), []byte{3, cborNull})
	f.Fuzz(func(t *testing.T, typ uint16, value uint64, edits []byte) {
		of := generator{rand.New(rand.NewPCG(uint64(typ), 0))}.typ(3)
		comparePlan(t, generator{rand.New(rand.NewPCG(value, 0))}.value(of), edits)
	})
}
