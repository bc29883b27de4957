package manage

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"reflect"

	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/strictjson"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
)

// stateDocument takes nil for an entity that does not exist.
func stateDocument(seq int64, state any) console.State {
	if state == nil {
		return console.State{Seq: &seq}
	}
	text, err := marshal(state)
	if err != nil {
		return console.State{Seq: &seq, Error: err.Error()}
	}
	return console.State{Seq: &seq, State: bytes.ReplaceAll(text, []byte("\uFEFF"), []byte(`\ufeff`))} // a file's reader drops such marks
}

// recordFromJSON encodes an edited state, unless that would change data which its editor cannot have seen.
func (p repair) recordFromJSON(ctx context.Context, doc console.State) (*store.Record, error) {
	state := p.typ.NewState()
	if field := hiddenField(reflect.TypeOf(state), map[reflect.Type]bool{}); field != "" {
		return nil, badRequest(`the stored field %s has the tag json:"-", so it would be cleared; use a method or a backup`, field)
	}
	if err := strictjson.Decode(doc.State, state); err != nil {
		return nil, badRequest("the state: %w", err)
	}
	current, seq, err := p.typ.PeekAt(ctx, p.id, 0)
	if err == nil && current != nil && seq <= *doc.Seq { // otherwise the owner refuses it, or recognizes a repeat
		err = p.checkLossless(current)
	}
	if err != nil && !errors.Is(err, persist.ErrUnreadable) {
		return nil, err
	}
	record, err := p.typ.RecordOf(state)
	return &record, err
}

// checkLossless refuses a state that would be stored differently after a round trip through JSON.
func (p repair) checkLossless(state any) error {
	text, _ := marshal(state)
	if text == nil { // it was not shown, so it is replaced as a whole, like an unreadable one
		return nil
	}
	copied := p.typ.NewState()
	lost := strictjson.Decode(text, copied) != nil
	var stored [2]any
	for i, s := range []any{state, copied} {
		record, err := p.typ.RecordOf(s)
		if err == nil {
			stored[i], err = p.typ.StateOf(record)
		}
		if err != nil {
			return err
		}
	}
	if lost || !reflect.DeepEqual(stored[0], stored[1]) {
		return badRequest("JSON cannot express all of the stored state, so a part would be lost; use a method or a backup")
	}
	return nil
}

// hiddenField names a field that its tags store and keep out of JSON, or returns "".
func hiddenField(t reflect.Type, seen map[reflect.Type]bool) (name string) {
	if seen[t] {
		return ""
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return hiddenField(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			stored := (f.IsExported() || f.Anonymous) && cmp.Or(f.Tag.Get("cbor"), f.Tag.Get("json")) != "-"
			if stored && f.Tag.Get("json") == "-" {
				return t.Name() + "." + f.Name
			} else if stored {
				name = cmp.Or(name, hiddenField(f.Type, seen))
			}
		}
	default:
	}
	return name
}
