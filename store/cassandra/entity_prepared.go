package cassandra

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// preparedKey names the row of a prepared write, in the outbox's part. Each transaction uses the same row,
// so a partition has at most one such tombstone.
const preparedKey = "prepared"

// A preparation marks an entity that holds a write of a transaction across entities. Until that is applied or
// dropped, nothing may change that could refuse it. The zero value means that there is none.
type preparation struct {
	ID        int64         `json:"id"`
	Initiator entityName    `json:"initiator"`
	Timeout   time.Duration `json:"timeout"`          // others wait this long before they abort it
	Expires   bool          `json:"expires,omitzero"` // the entity's headers had a TTL

	// Only the initiator has these.
	Participants []entityName `json:"participants,omitempty"`
	Committed    bool         `json:"committed,omitzero"`
}

// An entityName identifies an entity within its cluster.
type entityName struct {
	Type string `json:"type"`
	Key  string `json:"key"`
}

func nameOf(w *driver.Write) entityName { return entityName{w.TypeID().Type, w.Entity} }

// sibling returns another entity of the same cluster.
func (p partition) sibling(name entityName) partition {
	p.Ring.Type, p.ID = name.Type, name.Key
	return p
}

func (h *entityHeader) isPrepared() bool { return h.prepared.ID != 0 }

// plainHeader has the default encoding.
type plainHeader entityHeader

// MarshalJSON encodes a prepared header as an array.
func (h entityHeader) MarshalJSON() ([]byte, error) {
	if h.isPrepared() {
		return json.Marshal([2]any{plainHeader(h), h.prepared})
	}
	return json.Marshal(plainHeader(h))
}

func (h *entityHeader) UnmarshalJSON(text []byte) error {
	if bytes.HasPrefix(text, []byte("[")) {
		return json.Unmarshal(text, &[2]any{(*plainHeader)(h), &h.prepared})
	}
	return json.Unmarshal(text, (*plainHeader)(h))
}

// A storedWrite is the stored form of a [driver.Write]. Gob matches fields by name, so they must keep theirs.
type storedWrite struct {
	Tenure      driver.Ownership
	Entity      string
	After       int64
	Events      []driver.Record
	Snapshot    *driver.Snapshot
	Prune       int64
	Results     []driver.Result
	Mail        driver.Mail
	NewAt       int64
	Entries     []driver.IndexEntries
	Transaction string
	Promises    []driver.Promise
	Revoked     []string
	EmptyInbox  bool
}

// encodeWrite uses gob, because keys and metadata may be invalid text.
func encodeWrite(w *driver.Write) []byte {
	var data bytes.Buffer
	stored := storedWrite{
		Tenure: w.Ownership, Entity: w.Entity, After: w.After, Events: w.Events, Snapshot: w.Snapshot,
		Prune: w.Prune, Results: w.Results, Mail: w.Mail, NewAt: w.NewAt,
		Entries: w.Entries, Transaction: w.Transaction, Promises: w.Promises, Revoked: w.Revoked, EmptyInbox: w.EmptyInbox,
	}
	if err := gob.NewEncoder(&data).Encode(stored); err != nil {
		panic(err) // a Write has only plain fields
	}
	return data.Bytes()
}

func decodeWrite(data []byte) (*driver.Write, error) {
	var s storedWrite
	err := gob.NewDecoder(bytes.NewReader(data)).Decode(&s)
	return &driver.Write{
		Ownership: s.Tenure, Entity: s.Entity, After: s.After, Events: s.Events, Snapshot: s.Snapshot,
		Prune: s.Prune, Results: s.Results, Mail: s.Mail, NewAt: s.NewAt,
		Entries: s.Entries, Transaction: s.Transaction, Promises: s.Promises, Revoked: s.Revoked, EmptyInbox: s.EmptyInbox,
	}, cql.Unknown(err)
}

// preparedWrite returns errChanged if the write has been applied or dropped since e was read.
func (e *entity) preparedWrite(ctx context.Context) (*driver.Write, error) {
	r, _, err := cql.First(ctx, e.Rows(`part = 'outbox' AND key = ? AND seq = 0`, preparedKey))
	if err != nil {
		return nil, err
	}
	if r.Name != fmt.Sprint(e.header.prepared.ID) {
		return nil, cql.ErrChanged
	}
	return decodeWrite(r.Data)
}

// prepareInstead returns a transaction that stores w as a prepared write, given one that would apply it. Its hints
// lead scans, listings and index reads to the entity. No entity ever refers to them.
func prepareInstead(trial *mutation, w *driver.Write, p preparation) (*mutation, error) {
	const spareRows, spareBytes = 1000, 1 << 20 // the transaction that applies w may be a little larger
	all, err := trial.build()
	if err != nil {
		return nil, err
	}
	data := encodeWrite(w)
	size := max(len(data), cql.Sum(all, cql.StatementSize))
	if len(all) > maxWriteRows-spareRows || size > maxWriteBytes-spareBytes {
		return nil, fmt.Errorf("%w: a write of %d rows and %d bytes is too large for a transaction", store.ErrBadArgument, len(all), size)
	}
	t := newMutation(trial.old, trial.now, trial.nonce)
	p.Expires = t.old.mail.Purged
	t.owner, t.header.prepared = true, p
	t.changes = append(t.changes, t.Insert(outboxPart, cql.Row{Record: driver.Record{Name: fmt.Sprint(p.ID), Data: data}, Key: preparedKey}))
	t.hints = append(t.hints, t.hint(t.newRef(hint.ReadyClass), driver.Position{Due: hint.OutboxDue, ID: t.now.UnixMicro()}))
	for _, h := range trial.hints {
		if kind := targetOf(h).kind; kind == keyTarget || kind == indexTarget {
			t.hints = append(t.hints, h)
		}
	}
	return t, nil
}

// unprepare deletes the prepared write.
func (t *mutation) unprepare() {
	t.owner, t.header.prepared = true, preparation{}
	t.changes = append(t.changes, t.Remove(`part = 'outbox' AND key = ? AND seq = 0`, preparedKey))
}

// dropPrepared is unprepare for an aborted write. The headers of an entity that stores nothing expire again.
func (t *mutation) dropPrepared() {
	t.old.mail.Purged = t.header.prepared.Expires
	t.fence()
	t.unprepare()
}
