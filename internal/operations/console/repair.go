package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/operations/strictjson"
	"github.com/troupe-go/troupe/store"
)

// ErrMovedOn refuses a repair of an entity that is not at the expected sequence number.
const ErrMovedOn = actor.Error("entity: it has changed since it was read")

// AnySeq, as the expected sequence number, matches all.
const AnySeq = -1

// A Repairer reads and repairs the entities of a durable type. A state is a pointer.
type Repairer interface {
	// PeekAt, RecordOf and StateOf are those of engine.Journal.
	PeekAt(ctx context.Context, id string, at int64) (state any, seq int64, err error)
	RecordOf(state any) (store.Record, error)
	StateOf(store.Record) (any, error)
	// NewState returns nil if the type is event-sourced.
	NewState() any
	// Replace has the entity's owner commit a state, or a deletion if that is nil.
	Replace(ctx context.Context, id string, expect int64, with *store.Record) error
	// Erase is entity.Client.Erase, and returns the number of deleted dead letters.
	Erase(ctx context.Context, id string, expect int64) (letters int, err error)
}

// A State is the document of /entity/state, and the file of "troupe state".
type State struct {
	Seq    *int64          `json:"seq"`
	State  json.RawMessage `json:"state,omitempty"`  // absent if the entity does not exist, or with an Error
	Error  string          `json:"error,omitempty"`  // why the state cannot be shown; ignored in a request
	Record *store.Record   `json:"record,omitempty"` // in a request, a snapshot from a backup in place of State
	DryRun bool            `json:"dryRun,omitempty"`
}

// MaxState is the size limit of a [State] as JSON.
const MaxState = 16 << 20

// ParseState decodes a request.
func ParseState(text []byte) (s State, err error) {
	err = strictjson.Decode(text, &s)
	if s.Seq == nil || *s.Seq < 0 || (s.State == nil) == (s.Record == nil) {
		err = cmp.Or(err, errors.New(`it needs the form {"seq":N,"state":...}, with the sequence number that was read`))
	}
	return s, err
}
