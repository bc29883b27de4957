package adminjson

import (
	"time"

	"github.com/troupe-go/troupe/workflow"
)

// Runs is the response to GET /workflows/{name}: a page of the runs with one status, in the order in
// which they got it. A page may be short, or even empty, although Next is set.
type Runs struct {
	Runs []ListedRun `json:"runs"`
	Next int64       `json:"next,omitempty,string"` // the value of ?after= for the next page
}

// A ListedRun is an item of [Runs].
type ListedRun struct {
	ID      string          `json:"id"`      // as in EntityIDs
	QueryID string          `json:"queryId"` // the ID, escaped for ?id=
	Status  workflow.Status `json:"status"`
	Since   time.Time       `json:"since"`            // when it got its status
	Started time.Time       `json:"started,omitzero"` // absent if it could not be read
}

// A Run is the response to GET /workflows/{name}/run: one run, with a page of its steps. Inputs,
// results, the progress and the values of signals are included only for a request with the token.
type Run struct {
	At         time.Time       `json:"at"` // of the request
	Status     workflow.Status `json:"status"`
	Version    int             `json:"version"`
	Started    time.Time       `json:"started"`
	Ended      time.Time       `json:"ended,omitzero"`
	Stalled    time.Time       `json:"stalled,omitzero"` // since when
	Cancelling bool            `json:"cancelling,omitempty"`
	Error      string          `json:"error,omitempty"` // why it does not go on, or else the function's error
	Payloads   bool            `json:"payloads"`        // the request had the token
	Input      *Excerpt        `json:"input,omitempty"`
	Result     *Excerpt        `json:"result,omitempty"`
	Signals    []RunSignal     `json:"signals,omitempty"` // the first 20 that it has not taken
	Queued     int             `json:"queued"`            // all such signals
	Total      int             `json:"total"`             // steps
	Troubled   int             `json:"troubled"`          // steps that have an error, were retried or have not ended
	Steps      []RunStep       `json:"steps"`             // in the order in which they began
	Next       int64           `json:"next,omitempty"`    // the value of ?after= for the next page

	Failing   bool      `json:"failing,omitempty"` // a step is being retried
	Held      bool      `json:"held,omitempty"`    // its node's code must not execute it; Error says why
	Progress  *Excerpt  `json:"progress,omitempty"`
	Deadline  time.Time `json:"deadline,omitzero"`
	Continued int       `json:"continued,omitempty"` // how often

	// InputLacksZeros means that Input may lack fields that had zero values, because its type may have changed.
	InputLacksZeros bool `json:"inputLacksZeros,omitempty"`

	Divergence string `json:"divergence,omitempty"` // how a replay has differed from the stored steps

	Owed []workflow.Compensation `json:"owed,omitempty"` // by a stalled or terminated run
	// Children has the descendants of such a run that owe compensations. MoreChildren means that some were not read.
	Children     []OwingChild            `json:"children,omitempty"`
	MoreChildren bool                    `json:"moreChildren,omitempty"`
	Skipped      []workflow.Compensation `json:"skipped,omitempty"`      // the compensations that a skip has given up
	Compensating bool                    `json:"compensating,omitempty"` // its function has failed, and it has not finished its compensations
}

// An OwingChild is a descendant of a [Run].
type OwingChild struct {
	Type    string                  `json:"type"`
	QueryID string                  `json:"queryId"`
	Owed    []workflow.Compensation `json:"owed,omitempty"`
	Error   string                  `json:"error,omitempty"` // why it is not known what it owes
}

// A RunSignal is a signal that a [Run] has not taken.
type RunSignal struct {
	Name  string    `json:"name"`
	Sent  time.Time `json:"sent"`
	Value *Excerpt  `json:"value,omitempty"`
}

// A RunStep is a step of a [Run].
type RunStep struct {
	workflow.StepInfo
	Executing time.Time          `json:"executing,omitzero"` // the start of an attempt that is running
	Retried   []workflow.Attempt `json:"retried,omitempty"`  // the first and the last four attempts that were retried
	Result    *Excerpt           `json:"result,omitempty"`   // or the value of its signal
	// The entity type of a callee or a child, and its ID escaped for ?id=.
	TargetType string `json:"targetType,omitempty"`
	TargetID   string `json:"targetQueryId,omitempty"`
}

// RunRestart is the response to the operation Restart.
type RunRestart struct {
	Message  string              `json:"message"`
	Repeated []workflow.StepInfo `json:"repeated"` // the first 1,000 of Manager.Restart, those in doubt first
	Total    int                 `json:"total"`    // all of those
}
