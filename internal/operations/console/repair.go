package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/operations/statepatch"
	"github.com/troupe-go/troupe/internal/operations/strictjson"
	"github.com/troupe-go/troupe/store/driver"
)

// ErrMovedOn refuses a repair of an entity that is not at the expected sequence number.
const ErrMovedOn = actor.Error("entity: it has changed since it was read")

// AnySeq, as the expected sequence number, matches all.
const AnySeq = -1

// NoSeq matches none.
const NoSeq = -2

// A Repairer reads and repairs the entities of a durable type. A state is a pointer.
type Repairer interface {
	// PeekAt, RecordOf and StateOf are those of engine.Journal.
	PeekAt(ctx context.Context, id string, at int64) (state any, seq int64, err error)
	RecordOf(state any) (driver.Record, error)
	StateOf(driver.Record) (any, error)
	// Unread is that of engine.Journal.
	Unread(ctx context.Context, id string) ([]structure.SkippedValue, error)
	// NewState returns nil if the type is event-sourced.
	NewState() any
	// Replace has the entity's owner commit a state, or a deletion if that is nil.
	Replace(ctx context.Context, id string, expect int64, with *driver.Record) error
	// Repair is Replace for any kind of request.
	Repair(ctx context.Context, id string, r Repair) error
	// OrphanedTasks implements inventory.Orphans.
	OrphanedTasks(ctx context.Context, id string, within time.Duration) (ids []string, more bool, err error)
	// Erase is entity.Client.Erase. The context must have a deadline.
	Erase(ctx context.Context, id string, expect int64) (Erased, error)
	// MarkErased records that the erasure with the context's idempotency key, if it has one, is complete.
	MarkErased(ctx context.Context, id string) error
}

// A Repair is a request to an entity's owner. Without a record or a patch, it erases the entity.
type Repair struct {
	Expect int64          `cbor:"1,keyasint"` // a sequence number, AnySeq, or NoSeq for a patch
	With   *driver.Record `cbor:"2,keyasint,omitempty"`

	Patch  *statepatch.Edit `cbor:"3,keyasint,omitempty"`
	Set    []Reminder       `cbor:"4,keyasint,omitempty"`
	Cancel []string         `cbor:"5,keyasint,omitempty"` // the names of reminders
	Task   string           `cbor:"6,keyasint,omitempty"` // the task that asks for an erasure, which is not cancelled
}

// A Reminder is one that a [Repair] sets.
type Reminder struct {
	Name, Repeat string
	Due          int64
	Data         []byte
}

// Erased counts what an erasure has removed besides the state and the reminders.
type Erased struct {
	Letters, Messages, Tasks int
	Requests                 int  // to other entities; these remain
	Repeat                   bool // an earlier erasure with the same key has deleted the state
}

func (e Erased) String() string {
	text := fmt.Sprintf("dead letters deleted: %d; delayed messages deleted: %d; tasks cancelled: %d", e.Letters, e.Messages, e.Tasks)
	if e.Requests > 0 {
		text += fmt.Sprintf("; remaining: %d requests that other entities or runs have yet to answer", e.Requests)
	}
	return text
}

// NothingStored is the answer to the erasure of an unused ID.
const NothingStored = "not found: nothing is stored under this ID"

// A State is the document of /entity/state, and the file of "troupe state".
type State struct {
	Seq    *int64          `json:"seq"`
	State  json.RawMessage `json:"state,omitempty"`  // absent if the entity does not exist, or with an Error
	Error  string          `json:"error,omitempty"`  // why the state cannot be shown; ignored in a request
	Record *driver.Record  `json:"record,omitempty"` // in a request, a snapshot from a backup in place of State
	DryRun bool            `json:"dryRun,omitempty"`

	// Base makes a request a patch; see statepatch.Edit. Seq is then ignored.
	Base json.RawMessage `json:"base,omitempty"`

	// Reminders are those in the backup of Record. A dry run compares them with the entity's.
	Reminders        []driver.Message `json:"reminders,omitempty"`
	RestoreReminders bool             `json:"restoreReminders,omitempty"`

	// These describe the effect of a dry run.
	Changes []statepatch.Change `json:"changes,omitempty"`
	Notes   []string            `json:"notes,omitempty"`
}

// MaxState is the size limit of a [State] as JSON.
const MaxState = 16 << 20

// ParseState decodes a request.
func ParseState(text []byte) (s State, err error) {
	err = strictjson.Decode(text, &s)
	if s.Base != nil {
		s.Seq = new(int64)
	}
	if s.Base != nil && s.State == nil || s.RestoreReminders && s.Record == nil {
		err = cmp.Or(err, errors.New("base needs a state, and restoreReminders a record"))
	}
	if s.Seq == nil || *s.Seq < 0 || (s.State == nil) == (s.Record == nil) {
		err = cmp.Or(err, errors.New(`it needs the form {"seq":N,"state":...}, with the sequence number that was read`))
	}
	return s, err
}
