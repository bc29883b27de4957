package display

import (
	"net/url"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
)

// A Wait is something that a node or an entity waits for. Fields that are not known are left out of
// the JSON.
type Wait struct {
	What  string    `json:"what"` // such as "convergence"
	Why   string    `json:"why"`
	Since string    `json:"since,omitempty"` // RFC 3339
	Until string    `json:"until,omitempty"` // when it ends by itself at the latest
	On    []Blocker `json:"on"`
	Act   string    `json:"act,omitempty"` // who must do what; absent: nobody
	// About has the subject, the amount of work that it holds up, and the operations that apply.
	About member.About `json:"about,omitzero"`
}

// A Blocker is a node that a [Wait] depends on, with the reason.
type Blocker struct {
	Node string `json:"node"`
	Why  string `json:"why"`
}

// WaitsOf converts waits to their JSON form. No list in the result is nil, because clients expect
// arrays.
func WaitsOf(n Namer, waits []troupe.Wait) []Wait {
	uri := URIOf(n)
	docs := make([]Wait, 0, len(waits))
	for _, x := range waits {
		wait := Wait{What: string(x.What), Why: x.Why, Since: Stamp(x.Since), Until: Stamp(x.Until), On: make([]Blocker, 0, len(x.On)), Act: x.Act, About: x.About}
		wait.About.QueryID = url.QueryEscape(x.About.ID)
		for _, on := range x.On {
			wait.On = append(wait.On, Blocker{Node: uri(on.Node.Address), Why: on.Why})
		}
		docs = append(docs, wait)
	}
	return docs
}

// Stamp returns a time in RFC 3339 and UTC, or "" for the zero time.
func Stamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}
