package persist

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/erased"
	"github.com/troupe-go/troupe/internal/observe"
	"github.com/troupe-go/troupe/internal/seal"
	"github.com/troupe-go/troupe/internal/statecheck"
	"github.com/troupe-go/troupe/internal/structure"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

// A Model declares how a state of type S is stored. A new entity has the zero S.
type Model[S any] struct {
	// Name is the name of the entity type or singleton.
	Name string
	// Apply folds an event into the state. It must be deterministic and have no other effect.
	// If it is nil, handlers change the state directly and the whole state is stored.
	Apply func(state *S, event any)
	Options
}

// Options are the settings of a [Model] that do not depend on its state type.
type Options struct {
	// Formats lists the events, and the older versions of events and of the state.
	Formats []Format
	// StateName is stored with the state or snapshot. Change it when the stored form becomes
	// incompatible, and add an [Upcast] for the old name. Default "state".
	StateName string
	// Codec encodes events, state and replies. Default [wire.CBOR].
	Codec wire.Codec
	// SnapshotEvery is the number of events between snapshots. Default 1000; negative for none.
	SnapshotEvery int
	// KeepEvents, if positive, makes each snapshot delete all but that many of the events that it
	// covers. By default all events are kept.
	KeepEvents int
	// KeyTTL is the minimum time for which an idempotency key is remembered. Default 24 h; less
	// than 1 h counts as 1 h.
	KeyTTL time.Duration
	// Changes stores each deletion as the event [Deleted] for projections and, if Apply is nil, each
	// new state as an event too. KeepEvents is then the least number of states kept; default 20.
	Changes bool
	// Purge removes the rows of a deleted entity after an hour, once its results have expired. A new
	// entity's first change gets a sequence number above that of every purged one.
	Purge bool
}

// A Format is a stored name and its Go type. See [Event] and [Upcast].
type Format struct {
	name    string
	yields  reflect.Type
	compile func(wire.Codec) (format, error)
}

type format struct {
	name, schema string
	encode       func(any) ([]byte, error) // nil for an old version
	decode       func([]byte) (value any, dropped []string, err error)
	fields       func() *structure.Schema
}

// Event declares that events of type E are stored under name.
func Event[E any](name string) Format {
	return newFormat(name, func(e E) E { return e }, true)
}

// Upcast declares an old version that is still stored under name. It is converted when read.
// New is a declared event type or the state type.
func Upcast[Old, New any](name string, convert func(Old) New) Format {
	return newFormat(name, convert, false)
}

func newFormat[Old, New any](name string, convert func(Old) New, current bool) Format {
	return Format{name, reflect.TypeFor[New](), func(c wire.Codec) (format, error) {
		v, err := wire.NewValue[Old](name, c)
		if err != nil {
			return format{}, err
		}
		f := format{name: name, schema: v.Schema(), fields: v.Fields, decode: func(data []byte) (_ any, dropped []string, err error) {
			old, unknown, err := v.Decode(data)
			if err != nil {
				return nil, nil, err
			}
			if unknown && current { // an upcast leaves fields out on purpose
				dropped = v.Dropped(data)
			}
			return convert(old), dropped, nil
		}}
		if current {
			disambiguate := v.Fields().Disambiguator()
			f.encode = func(e any) ([]byte, error) {
				event := e.(Old)
				data, err := v.Append(nil, &event)
				return disambiguate(data), err
			}
		}
		return f, nil
	}}
}

// tombstone names the snapshot of a deleted entity. No format can have this name.
const tombstone = "(deleted)"

// A model is a validated Model with its codecs.
type model[S any] struct {
	Model[S]
	stateType    erased.Type   // S, or the content of an erased.Box
	state        *erased.Codec // nil if the state is never stored
	events       map[string]format
	oldStates    map[string]format
	byType       map[reflect.Type]format
	purgeable    bool // the store can purge, and another node may have the option
	sealer       *seal.Sealer
	disambiguate func(state []byte) []byte
	dropped      func(in string, fields []string) // reports unknown fields that hold data
}

func (m Model[S]) compile() (*model[S], error) {
	m.StateName = cmp.Or(m.StateName, "state")
	m.SnapshotEvery = cmp.Or(m.SnapshotEvery, 1000)
	m.KeyTTL = cmp.Or(m.KeyTTL, 24*time.Hour)
	c := &model[S]{Model: m, events: map[string]format{}, oldStates: map[string]format{}, byType: map[reflect.Type]format{}}
	c.stateType = erased.TypeFor[S]()
	if boxed, ok := m.Codec.(erased.BoxCodec); ok {
		c.stateType, c.Codec = boxed.Content, boxed.Codec
	}
	c.sealer = seal.New(c.Codec)
	var err error
	if m.Apply == nil || m.SnapshotEvery > 0 {
		if c.state, err = c.stateType.NewCodec(m.StateName, c.Codec); err == nil {
			c.disambiguate = c.state.Fields().Disambiguator()
		}
	}
	for _, f := range m.Formats {
		err = errors.Join(err, c.add(f))
	}
	for _, f := range m.Formats {
		if _, ok := c.byType[f.yields]; !ok && err == nil && f.yields != c.stateType.Type {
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

// pointer returns a pointer to the application's state, as the codec takes it.
func (m *model[S]) pointer(state *S) any {
	if box, ok := any(state).(*erased.Box); ok {
		return box.Pointer(m.stateType)
	}
	return state
}

func (m *model[S]) encodeState(state *S) ([]byte, error) {
	return m.state.Append(nil, m.pointer(state))
}

// sameState compares two encoded states, also if the codec has a random nonce.
func (m *model[S]) sameState(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	form, _ := m.sealer.FormFor(m.stateType, m.state, a) // after an error, the state is stored again
	random := form == seal.Random
	return random && statecheck.Equal(m.stateType, m.state, a, b)
}

func (m *model[S]) add(declared Format) error {
	if declared.compile == nil {
		return errors.New("zero Format")
	}
	f, err := declared.compile(m.Codec)
	switch {
	case err != nil:
		return err
	case f.name == m.StateName || m.events[f.name].name != "" || m.oldStates[f.name].name != "":
		return fmt.Errorf("name %q is declared twice", f.name)
	case f.encode == nil && declared.yields == m.stateType.Type:
		m.oldStates[f.name] = f
	case f.encode == nil:
		m.events[f.name] = f
	case m.byType[declared.yields].name != "":
		return fmt.Errorf("event type %v is declared twice", declared.yields)
	default:
		m.events[f.name], m.byType[declared.yields] = f, f
	}
	return nil
}

// Schema validates the model and describes its stored formats.
func (m Model[S]) Schema() (text string, err error) {
	c, err := m.compile()
	if err != nil {
		return "", err
	}
	if c.state != nil {
		text = c.state.Schema()
	}
	for _, formats := range []map[string]format{c.oldStates, c.events} {
		for _, name := range slices.Sorted(maps.Keys(formats)) {
			text += formats[name].schema
		}
	}
	return text, nil
}

// Declaration validates the model and returns the structure of its stored formats. It is for
// Troupe's own packages.
func (m Model[S]) Declaration() (structure.Declaration, error) {
	c, err := m.compile()
	if err != nil {
		c = &model[S]{Model: Model[S]{Name: m.Name}}
	}
	return c.declaration(), err
}

func (m *model[S]) declaration() structure.Declaration {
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
		d.States[name] = f.fields()
	}
	for name, f := range m.events {
		d.Events[name] = f.fields()
	}
	return d
}

// reportTo makes the model warn of stored fields that it drops.
func (m *model[S]) reportTo(n Node) {
	observed := observe.Of(n)
	m.dropped = func(in string, fields []string) { observed.Unknown.Add(n.Log(), m.Name, in, fields) }
	for _, field := range m.declaration().Hidden() {
		n.Log().Warn(`a field with the tag json:"-" is not stored`,
			slog.String("type", m.Name), slog.String("field", field), slog.String("advice", structure.HiddenAdvice))
	}
}

var errChecksum = errors.New("checksum mismatch")

func (m *model[S]) decodeEvent(r store.Record) (any, error) {
	f, ok := m.events[r.Name]
	if !ok {
		return nil, fmt.Errorf("unknown event %.80q", r.Name)
	}
	if r.Checksum != checksum(r) {
		return nil, errChecksum
	}
	event, dropped, err := f.decode(r.Data)
	if len(dropped) > 0 {
		m.dropped("event "+r.Name, dropped)
	}
	return event, err
}

// decodeState is strict about a snapshot's fields, because replay can rebuild a renamed one. Where
// events are deleted, it accepts unknown fields that are unset.
func (m *model[S]) decodeState(r store.Record) (state S, err error) {
	defer catch(&err)
	switch old, isOld := m.oldStates[r.Name]; {
	case r.Checksum != checksum(r):
		return state, errChecksum
	case r.Name == tombstone:
		return state, nil
	case isOld:
		v, _, err := old.decode(r.Data)
		if v != nil {
			reflect.ValueOf(m.pointer(&state)).Elem().Set(reflect.ValueOf(v))
		}
		return state, err
	case r.Name != m.StateName || m.state == nil:
		return state, fmt.Errorf("unknown state format %.80q", r.Name)
	}
	unknown, err := m.state.Decode(r.Data, m.pointer(&state))
	if !unknown {
		return state, err
	}
	dropped := m.state.Dropped(r.Data)
	if m.Apply == nil || m.KeepEvents > 0 {
		m.dropped("the state", dropped)
	}
	if m.Apply != nil && (len(dropped) > 0 || m.KeepEvents == 0) {
		err = fmt.Errorf("%w: %.200q", wire.ErrUnknownFields, dropped)
	}
	return state, err
}

func checkSize(what string, size, limit int) error {
	if size > limit {
		return fmt.Errorf("%w: %s of %d bytes, limit %d", ErrTooLarge, what, size, limit)
	}
	return nil
}

func newRecord(seq int64, name string, data []byte) store.Record {
	r := store.Record{Seq: seq, Name: name, Data: data}
	r.Checksum = checksum(r)
	return r
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum is the CRC-32C of the big-endian sequence number, the name and the data. It is stored.
func checksum(r store.Record) uint32 {
	sum := ^uint32(0) // by hand for the first bytes, because a slice that is passed to crc32 is allocated
	for _, b := range append(binary.BigEndian.AppendUint64(make([]byte, 0, 64), uint64(r.Seq)), r.Name...) {
		sum = castagnoli[byte(sum)^b] ^ sum>>8
	}
	return crc32.Update(^sum, castagnoli, r.Data)
}

// catch, when deferred, turns a panic in application code into an error.
func catch(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("panic: %v", p)
	}
}
