package limit

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// A Status describes a limit and its overrides. It is the response of GET /limits.
type Status struct {
	Declared string      `json:"declared"`
	Numbers  string      `json:"numbers"`             // that apply
	Paused   time.Time   `json:"paused,omitzero"`     // since
	Summary  string      `json:"overrides,omitempty"` // empty without any
	Keys     []KeyStatus `json:"keys,omitempty"`      // that have one
}

// A KeyStatus describes a key that has an override.
type KeyStatus struct {
	Raw     []byte    `json:"-" cbor:"raw"`
	Key     string    `json:"key"` // Raw as text, which the management API sets
	Numbers string    `json:"numbers"`
	Paused  time.Time `json:"paused,omitzero"`
}

func (o Override) paused() time.Time {
	if o.PausedAt == 0 {
		return time.Time{}
	}
	return time.Unix(0, o.PausedAt).UTC()
}

// PausedFor returns the age of the pause.
func (o Override) PausedFor(now int64) time.Duration {
	return time.Duration(max(now-o.PausedAt, 0)).Round(time.Second)
}

// Status describes the policy.
func (p *Policy) Status(now int64, withKeys bool) Status {
	s := Status{Declared: p.Declared.String(), Numbers: p.Numbers().String(), Paused: p.Overrides.All.paused(), Summary: p.summary(now)}
	if !withKeys {
		return s
	}
	for _, o := range p.Overrides.Keys { // any order: sorted below
		s.Keys = append(s.Keys, KeyStatus{Raw: o.Key, Numbers: p.KeyNumbers(o).String(), Paused: o.paused()})
	}
	sorting.Func(s.Keys, func(a, b KeyStatus) int { return bytes.Compare(a.Raw, b.Raw) })
	return s
}

func (p *Policy) summary(now int64) string {
	var parts []string
	all, paused := p.Overrides.All, 0
	if all.PausedAt != 0 {
		parts = append(parts, fmt.Sprint("paused for ", all.PausedFor(now)))
	}
	if all.Numbers != (Numbers{}) {
		parts = append(parts, "set to "+all.Numbers.String())
	}
	for _, o := range p.Overrides.Keys { // any order: a count
		if o.PausedAt != 0 {
			paused++
		}
	}
	if n := len(p.Overrides.Keys); n > 0 {
		parts = append(parts, fmt.Sprintf("keys changed: %d, paused: %d", n, paused))
	}
	return strings.Join(parts, "; ")
}
