package manage

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
)

// StoredEntity is the response to GET /entity: what the store holds for one entity. Each list has at
// most 20 items.
type StoredEntity struct {
	Seq     int64 `json:"seq"` // 0 if no change is stored
	Deleted bool  `json:"deleted,omitempty"`
	// State includes all events, if the node has joined the type with package entity. Otherwise it is
	// the last snapshot.
	State         *Excerpt           `json:"state,omitempty"`
	StateSeq      int64              `json:"stateSeq,omitempty"`
	StateError    string             `json:"stateError,omitempty"` // why the events could not be applied
	Events        []StoredEvent      `json:"events"`               // the latest, newest first
	Reminders     []deliver.Reminder `json:"reminders"`
	MoreReminders bool               `json:"moreReminders,omitempty"`
	Messages      []PendingMessage   `json:"messages"` // the next to be delivered
	MoreMessages  bool               `json:"moreMessages,omitempty"`
}

// A StoredEvent is an event of a [StoredEntity].
type StoredEvent struct {
	Seq  int64    `json:"seq"`
	Name string   `json:"name"`
	Data *Excerpt `json:"data,omitempty"`
}

// A PendingMessage is a durable message that its entity has not handled.
type PendingMessage struct {
	Method   string    `json:"method,omitempty"` // absent unless the node has joined the type with package entity
	Argument *Excerpt  `json:"argument,omitempty"`
	Sent     time.Time `json:"sent"`
	Due      time.Time `json:"due,omitzero"`
	Attempts int       `json:"attempts,omitempty"` // that have failed
	Error    string    `json:"error,omitempty"`
}

const storedItems = 20

// A storedReader reads one entity from the store. It never sends it a message.
type storedReader struct {
	node *troupe.Node
	ring store.Ring
	id   string
	typ  *console.Type // nil unless the node has joined it with package entity
}

func newStoredReader(n *troupe.Node, typ, id string) storedReader {
	return storedReader{n, store.Ring{Cluster: n.Name(), Type: typ}, id, console.Find(n.Component, typ)}
}

type storedRoute struct {
	node  *troupe.Node
	guard guard
}

func (s storedRoute) serve(w http.ResponseWriter, r *http.Request) {
	if !s.guard.admitsToData(w, r) {
		return
	}
	q := r.URL.Query()
	if q.Get("type") == "" || q.Get("id") == "" {
		writeMessage(w, http.StatusBadRequest, "type and id are required")
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	doc := StoredEntity{Events: []StoredEvent{}, Reminders: []deliver.Reminder{}, Messages: []PendingMessage{}}
	reader := newStoredReader(s.node, q.Get("type"), q.Get("id"))
	switch err := cmp.Or(reader.addReminders(ctx, &doc), reader.addMessages(ctx, &doc), reader.addJournal(ctx, &doc)); {
	case errors.Is(err, store.ErrBadArgument):
		writeMessage(w, http.StatusBadRequest, err.Error())
	case err != nil:
		writeMessage(w, http.StatusServiceUnavailable, err.Error())
	default:
		writeJSON(w, http.StatusOK, doc)
	}
}

func (s storedReader) load(ctx context.Context, q store.Query) (store.History, error) {
	db, ok := s.node.Store().(store.Journal)
	if !ok {
		return store.History{}, nil
	}
	q.Entity = store.EntityKey(s.id)
	found, err := db.Load(ctx, s.ring, []store.Query{q})
	if err != nil {
		return store.History{}, err
	}
	return found[0], nil
}

// receive returns the messages and reminders that are due by a time.
func (s storedReader) receive(ctx context.Context, by time.Time) (store.MessagePage, error) {
	db, ok := s.node.Store().(store.Inbox)
	if !ok || len(s.id) > store.MaxKey {
		return store.MessagePage{}, nil
	}
	pages, err := db.Receive(ctx, s.ring, []string{s.id}, by.UnixMicro())
	if err != nil {
		return store.MessagePage{}, err
	}
	return pages[0], nil
}

// exists reports whether the entity has a state, an event, a reminder or a pending message.
func (s storedReader) exists(ctx context.Context) (bool, error) {
	h, err := s.load(ctx, store.Query{Limit: 1, Snapshot: true})
	if err != nil || h.Head > h.Snapshot.Origin {
		return err == nil, err
	}
	page, err := s.receive(ctx, time.UnixMicro(0))
	return len(page.Messages) > 0 || page.Next != 0, err
}

func (s storedReader) codec() string {
	if s.typ == nil {
		return ""
	}
	return s.typ.Codec
}

func (s storedReader) addJournal(ctx context.Context, doc *StoredEntity) error {
	h, err := s.load(ctx, store.Query{Limit: 1, Snapshot: true})
	if doc.Seq, doc.Deleted = h.Head, h.Head > 0 && h.Head == h.Snapshot.Origin; err != nil || h.Head == h.Snapshot.Origin {
		return err
	}
	if h.Snapshot.Seq > h.Snapshot.Origin {
		doc.State, doc.StateSeq = encodedExcerpt(h.Snapshot.Data, s.codec(), longExcerpt), h.Snapshot.Seq
	}
	for after := max(h.Head-storedItems, h.Snapshot.Origin); after < h.Head; { // large events shorten a page
		page, err := s.load(ctx, store.Query{After: after, Limit: int(h.Head - after)})
		if err != nil {
			return err
		} else if len(page.Events) == 0 {
			break
		}
		for _, e := range page.Events {
			doc.Events = append([]StoredEvent{{e.Seq, e.Name, encodedExcerpt(e.Data, s.codec(), shortExcerpt)}}, doc.Events...)
			after = e.Seq
		}
	}
	s.addState(ctx, doc)
	return nil
}

// addState replaces the snapshot by the current state, if that can be read and written as JSON.
func (s storedReader) addState(ctx context.Context, doc *StoredEntity) {
	if s.typ == nil || !s.typ.Durable {
		return
	}
	state, seq, err := s.typ.Peek(ctx, s.id)
	var text []byte
	if err == nil {
		text, err = marshal(state)
	}
	if _, unreadable := errors.AsType[*persist.RecoveryError](err); unreadable || err != nil && doc.StateSeq != doc.Seq {
		doc.StateError = printable.Text(err.Error())
	} else if err == nil && string(text) != "{}" && string(text) != "null" { // a state may have only unexported fields
		doc.State, doc.StateSeq = excerptOf(string(text), longExcerpt), seq
	}
}

func (s storedReader) addReminders(ctx context.Context, doc *StoredEntity) error {
	if len(s.id) > store.MaxKey {
		return nil
	}
	for after := ""; !doc.MoreReminders; { // large reminders shorten a page
		page, err := deliver.Reminders(ctx, s.node, s.ring.Type, s.id, after, storedItems+1)
		if errors.Is(err, deliver.ErrNoReminders) {
			return nil
		} else if err != nil || len(page) == 0 {
			return err
		}
		for _, r := range page {
			if after, r.Error = r.Name, printable.Text(r.Error); len(doc.Reminders) == storedItems {
				doc.MoreReminders = true
				break
			}
			doc.Reminders = append(doc.Reminders, r)
		}
	}
	return nil
}

func (s storedReader) addMessages(ctx context.Context, doc *StoredEntity) error {
	page, err := s.receive(ctx, work.Never)
	doc.MoreMessages = page.Next != 0 && page.Next < work.Never.UnixMicro()
	for _, m := range page.Messages {
		if m.Reminder != "" {
			continue
		} else if len(doc.Messages) == storedItems {
			doc.MoreMessages = true
			break
		}
		doc.Messages = append(doc.Messages, s.describe(&m))
	}
	return err
}

func (s storedReader) describe(m *store.Message) PendingMessage {
	doc := PendingMessage{Sent: time.UnixMicro(m.Sent).UTC(), Attempts: m.Attempts, Error: printable.Text(inbox.LastError(m))}
	if m.Due != 0 {
		doc.Due = time.UnixMicro(m.Due).UTC()
	}
	if s.typ == nil {
		doc.Argument = encodedExcerpt(m.Data, "", shortExcerpt)
		return doc
	}
	method, arg := s.typ.Message(m.Data)
	doc.Method = printable.Text(method)
	if text, err := marshal(arg); err == nil && arg != nil {
		doc.Argument = excerptOf(string(text), shortExcerpt)
	}
	return doc
}
