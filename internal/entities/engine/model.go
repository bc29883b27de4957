package engine

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"reflect"
	"time"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/entities/seal"
	"github.com/troupe-go/troupe/internal/entities/statecheck"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

// A Model declares how a state is stored. A state is always passed as a pointer.
type Model struct {
	Name       string
	State      erased.Type
	Apply      func(state, event any) // nil unless it is event-sourced
	InPlace    bool                   // an undo or a deletion keeps the state's address
	Unreadable func(BadRecord) error  // returns a *persist.RecoveryError
	Removed    []string               // the arguments of entity.Removed
	Guard      Guard                  // nil if no stored key is protected
	Options
}

// Options are persist.Options.
type Options struct {
	Formats                   []Format
	StateName                 string
	Codec                     wire.Codec
	SnapshotEvery, KeepEvents int
	KeyTTL                    time.Duration
	Changes, Purge            bool
}

// A Format is a stored name and its Go type.
type Format struct {
	name    string
	yields  reflect.Type
	compile func(wire.Codec) (Encoding, error)
}

// NewFormat declares a name whose values are read as the type yields.
func NewFormat(name string, yields reflect.Type, compile func(wire.Codec) (Encoding, error)) Format {
	return Format{name, yields, compile}
}

// An Encoding is a [Format] with its codec.
type Encoding struct {
	Name, Schema string
	Encode       func(any) ([]byte, error) // nil for an old version
	// Decode names the unknown fields that look like data. dropped is empty but not nil if all of them look like zero.
	Decode func([]byte) (value any, dropped []string, err error)
	Fields func() *structure.Schema
}

// DefaultKeyTTL is how long an idempotency key is remembered, unless the model says otherwise.
const DefaultKeyTTL = 24 * time.Hour

// tombstone names the snapshot of a deleted entity. No format can have this name.
const tombstone = "(deleted)"

// A model is a validated Model with its codecs.
type model struct {
	Model
	state        *erased.Codec // nil if the state is never stored
	events       map[string]Encoding
	oldStates    map[string]Encoding
	byType       map[reflect.Type]Encoding
	sealer       *seal.Sealer
	encodeExact  func(state any) ([]byte, error) // nil for a built-in codec
	disambiguate func(state []byte) []byte
	dropped      func(in string, fields []string, values []structure.SkippedValue) // reports unknown fields that hold data
}

func (m Model) compile() (*model, error) {
	m.StateName = cmp.Or(m.StateName, "state")
	m.SnapshotEvery = cmp.Or(m.SnapshotEvery, 1000)
	m.KeyTTL = cmp.Or(m.KeyTTL, DefaultKeyTTL)
	c := &model{Model: m, events: map[string]Encoding{}, oldStates: map[string]Encoding{}, byType: map[reflect.Type]Encoding{}}
	c.sealer = seal.New(c.Codec)
	var err error
	if m.Apply == nil || m.SnapshotEvery > 0 {
		if c.state, err = c.State.NewCodec(m.StateName, c.Codec); err == nil {
			c.disambiguate, c.encodeExact = c.state.Fields().Disambiguator(), c.state.Fields().EncodeExact
		}
	}
	for _, f := range m.Formats {
		err = errors.Join(err, c.add(f))
	}
	for _, f := range m.Formats {
		if _, ok := c.byType[f.yields]; !ok && err == nil && f.yields != c.State.Type {
			err = fmt.Errorf("%q is upcast to %v, which is neither a declared event nor the state", f.name, f.yields)
		}
	}
	switch {
	case err != nil:
	case (m.Apply == nil) != (len(c.events) == 0):
		err = errors.New("declare both Apply and events, or neither")
	case m.KeyTTL < 0 || m.KeepEvents < 0:
		err = errors.New("KeyTTL and KeepEvents must not be negative")
	case m.KeepEvents > 0 && m.SnapshotEvery < 0:
		err = errors.New("KeepEvents requires snapshots")
	default:
		return c, nil
	}
	return nil, fmt.Errorf("persist: model %q: %w", m.Name, err)
}

// encodeState keeps empty lists and maps despite omitempty, so that they do not reload as nil.
func (m *model) encodeState(state any) ([]byte, error) {
	if m.encodeExact != nil {
		return m.encodeExact(erased.Elem(state))
	}
	return m.state.EncodeExact(state)
}

// sameState compares two encoded states, also if the codec has a random nonce.
func (m *model) sameState(a []byte, b string) bool {
	if string(a) == b {
		return true
	}
	form, _ := m.sealer.FormFor(m.State, m.state, a) // after an error, the state is stored again
	random := form == seal.Random
	return random && statecheck.Equal(m.State, m.state, a, []byte(b))
}

func (m *model) add(declared Format) error {
	if declared.compile == nil {
		return errors.New("zero Format")
	}
	f, err := declared.compile(m.Codec)
	if m.Apply != nil && structure.CanHold(declared.yields) {
		f.Decode = withoutHeldFields(f, declared.yields)
	}
	switch {
	case err != nil:
		return err
	case f.Name == m.StateName || m.events[f.Name].Name != "" || m.oldStates[f.Name].Name != "":
		return fmt.Errorf("name %q is declared twice", f.Name)
	case f.Encode == nil && declared.yields == m.State.Type:
		m.oldStates[f.Name] = f
	case f.Encode == nil:
		m.events[f.Name] = f
	case m.byType[declared.yields].Name != "":
		return fmt.Errorf("event type %v is declared twice", declared.yields)
	default:
		m.events[f.Name], m.byType[declared.yields] = f, f
	}
	return nil
}

// withoutHeldFields returns a decoder that treats the fields in a wire.Unknown as dropped. An
// event-sourced state must never hold any: Apply would not keep them current, and this version would
// reject its own snapshot, whose events may be gone.
func withoutHeldFields(f Encoding, yields reflect.Type) func([]byte) (any, []string, error) {
	return func(data []byte) (any, []string, error) {
		value, dropped, err := f.Decode(data)
		if err != nil {
			return nil, nil, err
		}
		settable := reflect.New(yields)
		settable.Elem().Set(reflect.ValueOf(value))
		hasHeld, held := structure.DropHeld(settable.Interface())
		if hasHeld && f.Encode != nil { // an upcast leaves fields out on purpose
			dropped = append(append([]string{}, dropped...), held...)
		}
		return settable.Elem().Interface(), dropped, nil
	}
}

// Schema validates the model and describes its stored formats.
func (m Model) Schema() (text string, err error) {
	c, err := m.compile()
	if err != nil {
		return "", err
	}
	if c.state != nil {
		text = c.state.Schema()
	}
	for _, formats := range []map[string]Encoding{c.oldStates, c.events} {
		for _, name := range sorting.Keys(formats) {
			text += formats[name].Schema
		}
	}
	return text, nil
}

// Declaration validates the model and returns the structure of its stored formats.
func (m Model) Declaration() (structure.Declaration, error) {
	c, err := m.compile()
	if err != nil {
		c = &model{Model: Model{Name: m.Name}}
	}
	return c.declaration(), err
}

func (m *model) declaration() structure.Declaration {
	d := structure.Declaration{Name: m.Name, Storage: structure.Stored, States: map[string]*structure.Schema{}, Events: map[string]*structure.Schema{}}
	if m.KeepEvents > 0 && m.Apply != nil {
		d.Storage = structure.Pruned
	} else if m.Apply != nil {
		d.Storage = structure.EventSourced
	}
	if m.state != nil {
		d.States[m.StateName] = m.state.Fields()
	}
	for name, f := range m.oldStates {
		d.States[name] = f.Fields()
		d.Upcasts = append(d.Upcasts, name)
	}
	for name, f := range m.events {
		d.Events[name] = f.Fields()
		if f.Encode == nil {
			d.Upcasts = append(d.Upcasts, name)
		}
	}
	sorting.Ascending(d.Upcasts)
	return d
}

// reportTo makes the model warn of stored fields that it drops.
func (m *model) reportTo(n Node) {
	observed := observe.Of(n)
	m.dropped = func(in string, fields []string, values []structure.SkippedValue) {
		observed.Unknown.Add(n.Log(), m.Name, in, m.unexplained(fields, values))
	}
}

var errChecksum = errors.New("checksum mismatch")

// seenFields has the unknown fields that a replay has met in one page, by the name of the event.
type seenFields map[string]*structure.SeenFields

// decodeEvent also returns the values of the fields that this version lacks. It leaves out those that seen already
// represents, and adds the others to it. seen may be nil.
func (m *model) decodeEvent(r driver.Record, seen seenFields) (event any, skipped []structure.SkippedValue, err error) {
	f, ok := m.events[r.Name]
	if !ok {
		return nil, nil, fmt.Errorf("unknown event %.80q", r.Name)
	}
	if r.Checksum != checksum(r) {
		return nil, nil, errChecksum
	}
	r.Data = seen[r.Name].Remove(r.Data)
	event, dropped, err := f.Decode(r.Data)
	if dropped == nil || err != nil {
		return event, nil, err
	}
	if seen != nil {
		if seen[r.Name] == nil {
			seen[r.Name] = structure.NewSeenFields(f.Fields())
		}
		seen[r.Name].Add(r.Data)
	}
	skipped, dropped, err = m.skippedValues(structure.Event, r, f.Fields(), dropped)
	m.dropped("event "+r.Name, dropped, skipped)
	return event, skipped, err
}

func (m *model) decodeState(r driver.Record) (any, error) {
	state, _, err := m.decodeSnapshot(r)
	return state, err
}

// decodeSnapshot also returns the values of the fields that this version lacks. It is strict about
// an event-sourced state, because replay can rebuild a renamed field. Where events are deleted, it accepts unknown fields
// that are unset or removed.
func (m *model) decodeSnapshot(r driver.Record) (state any, skipped []structure.SkippedValue, err error) {
	defer errtree.Catch(&err)
	state = m.State.New()
	switch old, isOld := m.oldStates[r.Name]; {
	case r.Checksum != checksum(r):
		return state, nil, errChecksum
	case r.Name == tombstone:
		return state, nil, nil
	case isOld:
		v, _, err := old.Decode(r.Data)
		if v != nil {
			reflect.ValueOf(state).Elem().Set(reflect.ValueOf(v))
		}
		return state, nil, err
	case r.Name != m.StateName || m.state == nil:
		return state, nil, fmt.Errorf("unknown state format %.80q", r.Name)
	}
	unknown, err := m.state.Decode(r.Data, state)
	var hasHeld bool
	var held []string
	if m.Apply != nil { // see withoutHeldFields
		hasHeld, held = structure.DropHeld(state)
	}
	if !unknown && !hasHeld {
		return state, nil, err
	}
	skipped, dropped, err := m.skippedValues(structure.State, r, m.state.Fields(), append(m.state.Dropped(r.Data), held...))
	if err != nil {
		return state, nil, err
	}
	if m.Apply == nil || m.KeepEvents > 0 {
		m.dropped("the state", dropped, skipped)
	}
	if m.Apply != nil && (len(dropped) > 0 || m.KeepEvents == 0) {
		err = fmt.Errorf("%w: %.200q", wire.ErrUnknownFields, dropped)
	}
	return state, skipped, err
}

func checkSize(what string, size, limit int) error {
	if size > limit {
		return fmt.Errorf("%w: %s of %d bytes, limit %d", ErrTooLarge, what, size, limit)
	}
	return nil
}

func newRecord(seq int64, name string, data []byte) driver.Record {
	r := driver.Record{Seq: seq, Name: name, Data: data}
	r.Checksum = checksum(r)
	return r
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum is the CRC-32C of the big-endian sequence number, the name and the data. It is stored.
func checksum(r driver.Record) uint32 {
	sum := ^uint32(0) // by hand for the first bytes, because a slice that is passed to crc32 is allocated
	for _, b := range append(binary.BigEndian.AppendUint64(make([]byte, 0, 64), uint64(r.Seq)), r.Name...) {
		sum = castagnoli[byte(sum)^b] ^ sum>>8
	}
	return crc32.Update(^sum, castagnoli, r.Data)
}
