package workflow

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/wire"
)

// A Run describes one run. It has no input or result.
type Run struct {
	Status     Status     `json:"status"`
	Version    int        `json:"version"`
	Started    time.Time  `json:"started"`
	Ended      time.Time  `json:"ended,omitzero"`
	Cancelling bool       `json:"cancelling,omitempty"` // it was cancelled and has not finished
	Error      string     `json:"error,omitempty"`      // why it does not go on, or else the function's error
	Pending    []StepInfo `json:"pending,omitempty"`    // the first 100 steps that have begun and not ended

	Failing   bool            `json:"failing,omitempty"`  // a step, or an item of a sweep, is being retried
	Held      bool            `json:"held,omitempty"`     // it waits for newer code, as Error says; not set by Watch
	Progress  json.RawMessage `json:"progress,omitempty"` // see Ctx.SetProgress
	Deadline  time.Time       `json:"deadline,omitzero"`
	Continued int             `json:"continued,omitempty"` // how often
	Untaken   int             `json:"untaken,omitempty"`   // signals, also after its end
}

// A StepInfo describes one step of a run.
type StepInfo struct {
	Name     string    `json:"name"`
	Kind     StepKind  `json:"kind"`
	Target   string    `json:"target,omitempty"` // the signal, the type/ID of a callee or a child, or the limit that it waits for
	Began    time.Time `json:"began"`
	Ended    time.Time `json:"ended,omitzero"`
	Due      time.Time `json:"due,omitzero"`       // of its timer, its timeout or its next attempt
	Failures int       `json:"failures,omitempty"` // attempts that were retried
	Error    string    `json:"error,omitempty"`    // its result, or that of its last attempt
	Unhosted bool      `json:"unhosted,omitempty"` // no member has its workflow or method; only set by Inspect
	Key      string    `json:"key,omitempty"`      // "new" or "same"; only set by Restart, for a step in doubt (see NewKeys)
}

func (s StepInfo) compare(o StepInfo) int {
	return cmp.Or(s.Began.Compare(o.Began), strings.Compare(s.Name, o.Name))
}

// String says what an unfinished step waits for.
func (s StepInfo) String() string {
	text := fmt.Sprintf("%s %s", s.Kind, printable.Quote(s.Name))
	if s.Target != "" {
		text += " (" + printable.Text(s.Target) + ")"
	}
	if !s.Due.IsZero() {
		text += " until " + s.Due.Format(time.RFC3339)
	}
	if s.Unhosted {
		text += ", whose workflow or method no member has"
	}
	if s.Error != "" {
		text += ": " + printable.Text(s.Error)
	}
	return text
}

const maxPending = 100

func summarize(h *history) (Run, error) {
	if h.status == "" {
		return Run{}, ErrNotFound
	}
	start := h.start
	r := Run{
		Status: h.status, Version: start.Version, Started: timeOf(start.firstStart()), Deadline: timeOf(start.Deadline),
		Continued: start.Turn, Untaken: h.signals.count,
	}
	if h.stall != nil {
		r.Error = errorText(h.stall.Error)
	} else if h.outcome != nil {
		r.Error = errorText(h.outcome.Error)
	}
	if h.progress != nil {
		r.Progress = h.progress.Value
	}
	if h.failure != nil {
		r.Error = cmp.Or(r.Error, errorText(h.failure.Error))
	}
	if h.status.Finished() {
		r.Ended = timeOf(h.outcome.At)
		return r, nil
	}
	r.Cancelling = h.cancel != nil
	r.Pending = stepsOf(h.open, func(*step) bool { return true })
	if e := h.executions.parked; e != nil {
		r.Pending = withLimited(r.Pending, e.Step, e.Limit, e.Since)
	}
	r.Failing = h.status != Stalled && slices.ContainsFunc(r.Pending, func(s StepInfo) bool { return s.Failures > 0 })
	r.Failing = r.Failing || h.isFailing()
	r.Pending = r.Pending[:min(len(r.Pending), maxPending)]
	return r, nil
}

func stepsOf(steps map[string]*step, wanted func(*step) bool) (all []StepInfo) {
	for name, s := range steps {
		if !wanted(s) {
			continue
		}
		info := StepInfo{
			Name: name, Kind: s.Kind, Target: s.awaited(), Began: timeOf(s.began()), Failures: s.failures(), Error: errorText(s.failure()),
		}
		if s.signal != nil {
			info.Target = s.signal.Name
		} else if to := s.call(); to.Type != "" {
			info.Target = to.Type + "/" + printable.ID(to.ID)
		}
		if s.done() {
			info.Ended = timeOf(max(s.end.At, s.began()))
		} else {
			info.Due = timeOf(s.due())
		}
		if s.sweep != nil && s.sweep.failing > 0 && !s.done() {
			info.Error = cmp.Or(info.Error, fmt.Sprintf("%d of %d items are failing", s.sweep.failing, s.sweep.Taken))
		}
		all = append(all, info)
	}
	slices.SortFunc(all, StepInfo.compare)
	return all
}

func timeOf(micros int64) time.Time {
	if micros == 0 {
		return time.Time{}
	}
	return time.UnixMicro(micros).UTC()
}

func errorOf(data []byte) error {
	if data == nil {
		return nil
	}
	return wire.DecodeError(data)
}

func errorText(data []byte) string {
	if data == nil {
		return ""
	}
	return strings.ToValidUTF8(errorOf(data).Error(), "\uFFFD")
}
