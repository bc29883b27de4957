package adminjson

import "time"

// HotEntity is an entity's message rate, estimated by sampling.
type HotEntity struct {
	ID        string  `json:"id"`
	PerSecond float64 `json:"perSecond"`
}

// SlowEntity is a [shard.Slow].
type SlowEntity struct {
	ID      string    `json:"id"`
	Shard   string    `json:"shardId"`
	Message string    `json:"messageType,omitempty"` // absent while it starts
	Since   time.Time `json:"since"`
}

// TaskOverview describes one kind of task on one node.
type TaskOverview struct {
	Name     string            `json:"name"`
	Parallel int               `json:"parallel"`
	Running  int               `json:"running"`
	Queued   int               `json:"queued"`                              // waiting for a slot
	Failing  int               `json:"failing"`                             // waiting for a retry
	Attempts map[string]uint64 `json:"attempts"`                            // ended, by result: succeeded, failed, cancelled or interrupted
	GaveUp   uint64            `json:"gaveUp"`                              // tasks whose result is a failure
	Oldest   TaskAttempt       `json:"oldest,omitzero"`                     // of the running attempts
	Failure  TaskAttempt       `json:"failure,omitzero"`                    // the latest of a failing task
	Limited  int               `json:"limited,omitempty" cbor:",omitempty"` // waiting for the permit of a limit
}

// TaskAttempt is a running or failed attempt.
type TaskAttempt struct {
	Task   string    `json:"task"`
	Caller string    `json:"caller"` // type/ID
	Number int       `json:"number"`
	Since  time.Time `json:"since"` // its start, or the first failure that this node saw
	Error  string    `json:"error,omitempty"`
}

// LimitOverview describes one entity.Limit. Its counts are the sums over the nodes that have reported.
type LimitOverview struct {
	Name string `json:"name"`
	// Numbers has the limit's options, such as "PerKey(1) Total(5)". It has several entries while the nodes differ.
	Numbers []string `json:"numbers"`
	Held    int      `json:"held"`    // permits
	Waiting int      `json:"waiting"` // tasks and steps
	// Overrides summarizes the pauses and the numbers that were set at run time, or says why they are not known.
	Overrides string `json:"overrides,omitempty"`
}

// Projection is one element of the response to GET /projections.
type Projection struct {
	Name       string  `json:"name"`
	Type       string  `json:"type"`
	Mode       string  `json:"mode"` // running, paused, retired, or undeclared if no member has joined it
	Workers    int     `json:"workers"`
	Generation int64   `json:"generation"` // one more than the number of rebuilds
	Resetting  bool    `json:"resetting"`
	Events     int64   `json:"events"`
	Unread     int64   `json:"unread"`
	Progress   float64 `json:"progress"`   // from 0 to 1
	LagSeconds float64 `json:"lagSeconds"` // the age of the oldest unread event
	Failure    string  `json:"failure,omitempty"`
	// MissedPruned means that the projection began without events that KeepEvents had deleted.
	MissedPruned bool `json:"missedPruned,omitempty"`
}

// A TimelineEntry is a membership change, a node's decision, the start or the end of an incident, or an operator's action.
type TimelineEntry struct {
	At      time.Time `json:"at"` // on the clock of the node that recorded it
	Text    string    `json:"text"`
	Warning bool      `json:"warning"`
	Removed string    `json:"removed,omitempty"` // the address of a removed member; with Warning, it did not leave
}
