package adminjson

import (
	"encoding/json"
	"time"

	"github.com/troupe-go/troupe/deliver"
)

// A CallResult is the response to POST /call, or one line of it with ?watch=true.
type CallResult struct {
	// Outcome is "succeeded", "rejected", "not handled" or "outcome unknown"; see entity.Outcome.
	Outcome string          `json:"outcome"`
	Result  json.RawMessage `json:"result,omitempty"`
	Message string          `json:"message,omitempty"` // the error
	Seq     int64           `json:"seq,omitempty"`     // of a watch's update
	Deleted bool            `json:"deleted,omitempty"` // the watched entity was deleted at Seq
}

// EntityIDs is the response to GET /entities: a page of a type's stored, undeleted entities.
type EntityIDs struct {
	// IDs are exact. One that is empty, starts with a quote or is not printable is a Go string literal.
	IDs []string `json:"ids"`
	// Next is the value of ?after= for the next page. A page without IDs may have one.
	Next string `json:"next,omitempty"`
}

// EntityWhy reports an entity's location and waits, from every node involved.
// W is manage.Wait, which this package cannot import.
type EntityWhy[W any] struct {
	Type     string       `json:"type"`
	ID       string       `json:"id"`
	Shard    string       `json:"shardId,omitempty"`
	At       string       `json:"at"`             // of the question, RFC 3339; all times are by the clock of the node asked
	Home     string       `json:"home,omitempty"` // absent: none that is known
	Accounts []Account[W] `json:"accounts"`       // from the queried node, the authority and the host
	Problem  string       `json:"problem,omitempty"`
	Idle     bool         `json:"idle,omitempty"` // it is not running, and starts on its next message
	// Summary says that nothing is stored under the ID, or gives the status of a workflow's run. Clients
	// show it in place of Home and Idle.
	Summary string `json:"summary,omitempty"`
	// Inventory counts the entity's reminders, messages, tasks and dead letters. It is empty if there are none.
	Inventory string `json:"inventory,omitempty"`
}

// Account is one node's report.
type Account[W any] struct {
	Node  string `json:"node"`
	Part  string `json:"part"` // asked, decides, hosts or runs (its tasks): the first that is true
	State string `json:"state,omitempty"`
	Waits []W    `json:"waits"`           // empty: it waits for nothing there
	Error string `json:"error,omitempty"` // set if the node did not report
}

// Journal is the response to GET /journal: a page of an entity's stored data.
type Journal struct {
	Head     int64           `json:"head"`               // the highest sequence number
	Snapshot *JournalRecord  `json:"snapshot,omitempty"` // or stored state; only without ?after=
	Events   []JournalRecord `json:"events"`
	Next     int64           `json:"next,omitempty"` // the value of ?after= for the next page
	// Missing counts the events directly after ?after= that were pruned or deleted. It is 0 without
	// ?after=.
	Missing int64 `json:"missing,omitempty"`
}

// A JournalRecord is an event or a state. The journal does not name its codec, so Data is set if
// the payload is valid as either JSON or CBOR, and Raw if it is valid as neither or both.
type JournalRecord struct {
	Seq  int64           `json:"seq"`
	Name string          `json:"name"`
	Data json.RawMessage `json:"data,omitempty"`
	Raw  []byte          `json:"raw,omitempty"`
}

// Reminders is the response to GET /reminders.
type Reminders struct {
	Reminders []deliver.Reminder `json:"reminders"`
	Next      string             `json:"next,omitempty"` // the value of ?after= for the next page
}

// StoredEntity is the response to GET /entity: what the store holds for one entity. Each list has at
// most 20 items. The response also has the entity's "tasks" and "deadLetters".
type StoredEntity struct {
	Seq     int64 `json:"seq"` // 0 if no change is stored
	Deleted bool  `json:"deleted,omitempty"`
	// State includes all events, if the node has joined the type with package entity. Otherwise it is
	// the last snapshot.
	State         *Excerpt           `json:"state,omitempty"`
	StateSeq      int64              `json:"stateSeq,omitempty"`
	StateError    string             `json:"stateError,omitempty"` // why the events could not be applied
	Unread        []UnreadField      `json:"unread,omitempty"`
	Events        []StoredEvent      `json:"events"` // the latest, newest first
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

// An UnreadField is stored data of an entity that the node's build lacks, and that nobody has given up.
type UnreadField struct {
	Field   string   `json:"field"`   // its path
	In      string   `json:"in"`      // the state or the event that has it
	Finding string   `json:"finding"` // the ID with which an operator accepts its loss
	Data    *Excerpt `json:"data,omitempty"`
}
