package listing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

// A Failure says why a run has failed, stalled or ended otherwise. That of a failed or stalled run is stored in its marker's metadata,
// so it needs no row of its own, and a release that does not know it still deletes it with the marker.
type Failure struct {
	Step     string // with "*" for each number and UUID; empty if no step has returned the error
	Cause    string // see causeOf; empty if there is no error, or if an older release has stored the marker without it
	Error    string // when it is read from a marker, its first maxError bytes
	Rejected bool   // see runlog.IsRejection
	Diverged bool   // the run has stalled at a divergence
}

const maxError = 500

var numbers = regexp.MustCompile(`[[:xdigit:]]{8}(-[[:xdigit:]]{4,12}){4}|\b\d+\b`)

// FailureOf returns why a run has stalled or ended, or else the error of a step or an item that is being retried.
func FailureOf(id string, h *runlog.History) Failure {
	step, stored := storedError(h)
	if stored == nil {
		return Failure{}
	}
	f := Failure{Error: runlog.ErrorText(stored), Rejected: runlog.IsRejection(stored), Diverged: h.StallingDivergence() != nil}
	constant, _ := errors.AsType[entity.Error](runlog.ErrorOf(stored))
	f.Cause = causeOf(f.Error, rootOf(h, h.Steps[step], f.Error), id, string(constant))
	if step != "" {
		f.Step, _ = console.Cause(numbers.ReplaceAllString(step, "*"), id, "")
	}
	return f
}

// rootOf returns the innermost error of a run whose function has failed, or else text. failed may be nil.
func rootOf(h *runlog.History, failed *runlog.Step, text string) string {
	switch {
	case h.Status != runlog.StatusFailed || h.Failure == nil || h.Cancel != nil:
		return text
	case failed != nil && strings.Contains(text, runlog.ErrorText(failed.Failure())):
		return cmp.Or(failed.End.Root, runlog.RootOf(failed.Err()), runlog.ErrorText(failed.Failure()))
	}
	return cmp.Or(h.Failure.Root, runlog.RootOf(runlog.ErrorOf(h.Failure.Error)), text)
}

// causeOf returns the innermost error without its values, and adds the first codes of the text around it.
func causeOf(text, root, id, constant string) string {
	const maxCodes = 3
	cause, own := console.Cause(root, id, constant)
	_, codes := console.Cause(text, id, constant)
	codes = slices.DeleteFunc(codes, func(code string) bool { return slices.Contains(own, code) })
	if len(codes) == 0 {
		return cause
	}
	return fmt.Sprintf("%s (%.100s)", cause, strings.Join(codes[:min(len(codes), maxCodes)], ", "))
}

func storedError(h *runlog.History) (step string, _ []byte) {
	if h.Stall != nil {
		return "", h.Stall.Error
	} else if h.Outcome != nil {
		return failedStep(h), h.Outcome.Error
	}
	for _, name := range sorting.Keys(h.Open) {
		if s := h.Open[name]; s.Failure() != nil {
			return name, s.Failure()
		} else if s.Sweep != nil && s.Sweep.Failing > 0 {
			return "", wire.AppendError(nil, errors.New("items of a sweep are failing"))
		}
	}
	return "", nil
}

func failedStep(h *runlog.History) string {
	if h.Failure == nil {
		return ""
	}
	isCause := h.Failure.Causes.Matcher()
	for _, s := range h.SortedSteps() {
		if s.Failed() && isCause(s.Step) {
			return s.Step
		}
	}
	return ""
}

// Values returns the fields of the stored form.
func (f Failure) Values() url.Values {
	v := url.Values{"step": {f.Step}, "cause": {f.Cause}, "error": {f.Error[:min(len(f.Error), maxError)]}, "rejected": {strconv.FormatBool(f.Rejected)}}
	if f.Diverged {
		v.Set("diverged", "true")
	}
	return v
}

func decodeFailure(metadata string) Failure {
	v, _ := url.ParseQuery(metadata) // without a cause, the run itself is read
	if !v.Has("rejected") {          // it is the metadata of interceptors
		return Failure{}
	}
	return Failure{v.Get("step"), v.Get("cause"), v.Get("error"), v.Get("rejected") == "true", v.Has("diverged")}
}

// MayContain reports whether the error of a marker may have a text, either in its stored part or beyond that.
func (f Failure) MayContain(text string) bool {
	return len(f.Error) >= maxError || strings.Contains(f.Error, text)
}

// addFailures reads the failures of consecutive markers, which are given with the latest first. It leaves out those that it
// cannot get from one page of whole messages.
func (l Listing) addFailures(ctx context.Context, entries []Entry) error {
	db := l.node.Store()
	if len(entries) == 0 || entries[0].Status != runlog.StatusFailed || l.only != nil {
		return nil
	}
	after := driver.Position{Due: Marker(l.typ, runlog.StatusFailed).UnixMicro(), ID: entries[len(entries)-1].Cursor - 1}
	found, err := db.Messages(ctx, l.node.Name(), after, len(entries))
	for _, m := range found {
		if i := slices.IndexFunc(entries, func(e Entry) bool { return e.Cursor == m.ID && e.ID == m.Entity }); i >= 0 && m.Due == after.Due {
			entries[i].Failure = decodeFailure(m.Metadata)
		}
	}
	return err
}

// Stalls is [Listing.List] for the stalled runs, with the failures that their markers have. It reads no run. It can yield
// a run that is no longer stalled.
//
//go:noinline
func (l Listing) Stalls(ctx context.Context, after int64) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		at := driver.Position{Due: Marker(l.typ, runlog.StatusStalled).UnixMicro(), ID: after}
		for limit := 8; ; limit = min(2*limit, driver.MaxPage) { // a page goes on with the markers of other statuses
			page, err := l.node.Store().Messages(ctx, l.node.Name(), at, limit)
			if err != nil {
				yield(Entry{}, err)
				return
			}
			for _, m := range page {
				if m.Due != at.Due || m.Type == l.typ && !yield(entryOf(m, runlog.StatusStalled), nil) {
					return
				}
				at = m.Position
			}
			if len(page) == 0 {
				return
			}
		}
	}
}

// RestartMarker and a sequence number name the reminder that records a restart or a retry. It is stored. The record is no
// event, because a restart rewrites the log.
const RestartMarker = "earlier:"

// A Restart describes a run as it was when it was restarted or retried.
type Restart struct {
	At     time.Time `json:"at"`
	Status string    `json:"status"`
	Step   string    `json:"step,omitempty"`
	Error  string    `json:"error,omitempty"`
	Parent Link      `json:"parent,omitzero"` // a restart of a finished child detaches it
}

// A Link names a run or an entity.
type Link struct {
	Type    string `json:"type"`
	QueryID string `json:"queryId"`
}

// ParentOf returns the first parent of a run, or the zero Link.
func ParentOf(h *runlog.History) Link {
	if len(h.Family.Parents) == 0 {
		return Link{}
	}
	return Link{h.Family.Parents[0].Type, url.QueryEscape(h.Family.Parents[0].ID)}
}

// RestartRecord returns the name and the metadata of the reminder for a run that is about to be restarted. Later ones
// sort first.
func RestartRecord(id string, h *runlog.History, seq int64) (name, metadata string) {
	v, parent := FailureOf(id, h).Values(), ParentOf(h)
	v["status"], v["parentType"], v["parent"] = []string{string(h.Status)}, []string{parent.Type}, []string{parent.QueryID}
	return fmt.Sprintf("%s%016x", RestartMarker, ^uint64(seq)), v.Encode()
}

// Restarts returns up to limit restarts of the runs with an ID, the latest first.
func (l Listing) Restarts(ctx context.Context, id string, limit int) (all []Restart, _ error) {
	db := l.node.Store()
	found, err := db.Reminders(ctx, driver.TypeID{Cluster: l.node.Name(), Type: l.typ}, id, RestartMarker, limit)
	for _, m := range found {
		if strings.HasPrefix(m.Reminder, RestartMarker) {
			v, _ := url.ParseQuery(m.Metadata) // a damaged record still has its time
			all = append(all, Restart{runlog.TimeOf(m.Sent), v.Get("status"), v.Get("step"), v.Get("error"), Link{v.Get("parentType"), v.Get("parent")}})
		}
	}
	return all, err
}
