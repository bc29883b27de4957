package console

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// This file has the responses that the management API and the CLI share.

// A Task describes a task that has not ended.
type Task struct {
	ID         string    `json:"id"`
	Status     string    `json:"status"` // queued, limited, running or failing; in an inventory also open or request
	CallerType string    `json:"callerType,omitempty"`
	CallerID   string    `json:"callerQueryId,omitempty"` // escaped for ?id=
	Began      time.Time `json:"began,omitzero"`          // its first attempt
	Limit      string    `json:"limit,omitempty"`
	Failures   int       `json:"failures,omitempty"`
	Error      string    `json:"error,omitempty"`
	Argument   any       `json:"argument,omitempty"` // the decoded value, or in a response its excerpt
}

// TaskPage is the response to GET /tasks.
type TaskPage struct {
	Tasks []Task `json:"tasks"`
	Next  string `json:"next,omitempty"`
}

// A Schedule is an element of the response to GET /schedules.
type Schedule struct {
	Workflow string    `json:"workflow"`
	Rule     string    `json:"rule"`
	Due      time.Time `json:"due"` // of the next run
}

// A FoundRun is an element of a [RunPage].
type FoundRun struct {
	ID      string    `json:"id"`
	QueryID string    `json:"queryId"`
	Status  string    `json:"status"`
	Since   time.Time `json:"since"`
	Started time.Time `json:"started,omitzero"`
	Error   string    `json:"error,omitempty"`
	Cause   string    `json:"cause,omitempty"`

	Revision string `json:"revision,omitempty"` // absent if the node cannot read the run
}

// RunPage is the response to GET /workflows/{name}/runs.
type RunPage struct {
	Runs []FoundRun `json:"runs"`
	Next int64      `json:"next,omitempty,string"`
}

// A LetterGroup counts the dead letters with one type, method and cause.
type LetterGroup struct {
	Type   string    `json:"type"`
	Method string    `json:"method"`
	Cause  string    `json:"cause"`
	Count  int       `json:"count"`
	First  time.Time `json:"first"`
	Last   time.Time `json:"last"`
}

var words = regexp.MustCompile(`[\pL\pN_-]+`)

// Cause returns the text by which an error is grouped: its first line, with "*" for the ID of its
// entity and for other identifiers. Short numbers stay, because a status code tells causes apart.
func Cause(text, id string) string {
	const shortest, digits = 4, "0123456789"
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	if len(id) >= shortest && words.FindString(id) != id {
		line = strings.ReplaceAll(line, id, "*")
	}
	isName := len(id) > 1 && strings.Trim(id, digits) != ""
	line = words.ReplaceAllStringFunc(strings.ReplaceAll(line, strconv.Quote(id), `"*"`), func(word string) string {
		isIdentifier := len(word) >= shortest && strings.ContainsAny(word, digits)
		if isIdentifier || isName && word == id {
			return "*"
		}
		return word
	})
	return cmp.Or(strings.ToValidUTF8(fmt.Sprintf("%.300s", line), "?"), "(no text)")
}
