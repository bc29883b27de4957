package entityapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/inventory"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

// storedItems is how many events, messages, reminders, tasks or dead letters of an entity are
// shown.
const storedItems = 20

// A storedReader reads one entity from the store. It never sends it a message.
type storedReader struct {
	node *troupe.Node
	ring driver.TypeID
	id   string
	typ  *console.Type // nil unless the node has joined it with package entity
}

func newStoredReader(n *troupe.Node, typ, id string) storedReader {
	return storedReader{n, driver.TypeID{Cluster: n.Name(), Type: typ}, id, console.Find(n.Component, typ)}
}

// inventory returns the reader of the entity's messages, reminders, tasks and dead letters.
func (s storedReader) inventory() inventory.Entity {
	e := inventory.Entity{DB: s.node.Store(), Ring: s.ring, ID: s.id}
	if s.typ != nil {
		e.Orphans = s.typ.Repairer
	}
	return e
}

// load reads a part of the entity's history. On a node without a store, the history is empty.
func (s storedReader) load(ctx context.Context, q driver.Query) (driver.History, error) {
	db := s.node.Store()
	if db == nil {
		return driver.History{}, nil
	}
	q.Entity = store.EntityKey(s.id)
	found, err := db.Load(ctx, s.ring, []driver.Query{q})
	if err != nil {
		return driver.History{}, err
	}
	return found[0], nil
}

// survey returns the start of the entity's history and of its inventory.
func (s storedReader) survey(ctx context.Context) (driver.History, inventory.Inventory, error) {
	v, unread := s.inventory().Read(ctx, storedItems) // first, because a message may be about to create the state
	h, err := s.load(ctx, driver.Query{Limit: 1, Snapshot: true})
	return h, v, cmp.Or(unread, err)
}

// codec returns the name of the type's codec, or "" if this node does not know the type.
func (s storedReader) codec() string {
	if s.typ == nil {
		return ""
	}
	return s.typ.Codec
}

// addJournal adds the entity's state and its latest events, newest first. A deleted entity has
// neither.
func (s storedReader) addJournal(ctx context.Context, doc *adminjson.StoredEntity) error {
	h, err := s.load(ctx, driver.Query{Limit: 1, Snapshot: true})
	if doc.Seq, doc.Deleted = h.Head, h.Head > 0 && h.Head == h.Snapshot.Origin; err != nil || h.Head == h.Snapshot.Origin {
		return err
	}
	if h.Snapshot.Seq > h.Snapshot.Origin {
		doc.State, doc.StateSeq = display.EncodedExcerpt(h.Snapshot.Data, s.codec(), display.LongExcerpt), h.Snapshot.Seq
	}
	for after := max(h.Head-storedItems, h.Snapshot.Origin); after < h.Head; { // large events shorten a page
		page, err := s.load(ctx, driver.Query{After: after, Limit: int(h.Head - after)})
		if err != nil {
			return err
		} else if len(page.Events) == 0 {
			break
		}
		for _, e := range page.Events {
			doc.Events = append([]adminjson.StoredEvent{{Seq: e.Seq, Name: e.Name, Data: display.EncodedExcerpt(e.Data, s.codec(), display.ShortExcerpt)}}, doc.Events...)
			after = e.Seq
		}
	}
	s.addState(ctx, doc)
	s.addUnread(ctx, doc)
	return nil
}

// addUnread adds the data that the state as this build reads it lacks, so that an operator sees what an acceptance would erase.
func (s storedReader) addUnread(ctx context.Context, doc *adminjson.StoredEntity) {
	if s.typ == nil || s.typ.Repairer == nil {
		return
	}
	values, _ := s.typ.Repairer.Unread(ctx, s.id) // addState reports an entity that does not load
	for _, v := range values[:min(len(values), storedItems)] {
		field := adminjson.UnreadField{
			Field: printable.Text(v.Field()), In: printable.Text(fmt.Sprintf("%s %q", v.Role, v.Name)), Finding: builds.KeyID(s.ring.Type, v.Key),
		}
		if v.Encoded != "" {
			field.Data = display.EncodedExcerpt([]byte(v.Encoded), string(v.Codec), display.ShortExcerpt)
		}
		doc.Unread = append(doc.Unread, field)
	}
}

// addState replaces the snapshot by the current state, if that can be read and written as JSON.
func (s storedReader) addState(ctx context.Context, doc *adminjson.StoredEntity) {
	if s.typ == nil || !s.typ.Durable {
		return
	}
	state, seq, err := s.typ.Peek(ctx, s.id)
	var text []byte
	if err == nil {
		text, err = display.Marshal(state)
	}
	if _, unreadable := errors.AsType[*persist.RecoveryError](err); unreadable || err != nil && doc.StateSeq != doc.Seq {
		doc.StateError = printable.Text(err.Error())
	} else if err == nil && string(text) != "{}" && string(text) != "null" { // a state may have only unexported fields
		doc.State, doc.StateSeq = display.ExcerptOf(string(text), display.LongExcerpt), seq
	}
}

// describe shows a stored message. Only a node that has joined the type can name its method.
func (s storedReader) describe(m *driver.Message) adminjson.PendingMessage {
	doc := adminjson.PendingMessage{Sent: time.UnixMicro(m.Sent).UTC(), Attempts: m.Attempts, Error: printable.Text(inbox.LastError(m))}
	if m.Due != 0 {
		doc.Due = time.UnixMicro(m.Due).UTC()
	}
	if s.typ == nil {
		doc.Argument = display.EncodedExcerpt(m.Data, "", display.ShortExcerpt)
		return doc
	}
	method, arg := s.typ.Message(m.Data)
	doc.Method, doc.Argument = printable.Text(method), display.ArgumentExcerpt(withSignalAsJSON(method, arg))
	return doc
}

// withSignalAsJSON replaces the stored form of a signal by its name and its value. An encrypted value stays in base64.
func withSignalAsJSON(method string, arg any) any {
	stored, _ := arg.(*runlog.StoredEvent)
	if start, ok := arg.(*runentity.SignalOrStart); ok {
		stored = &start.Signal
	}
	if stored == nil || !strings.HasPrefix(method, "signal") {
		return arg
	}
	signal := stored.Signal()
	shown := map[string]any{"signal": signal.Name, "value": signal.Value}
	if text := display.EncodedJSON(signal.Value, cmp.Or(signal.Codec, wire.CBOR.Name())); text != nil {
		shown["value"] = json.RawMessage(text)
	}
	return shown
}
