package workflow

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/wire"
)

// A Status is the stage of a run. Its values are stored.
type Status string

// The statuses. The last four are final.
const (
	Running    Status = "running"    // it executes, or waits for a slot or a permit
	Waiting    Status = "waiting"    // it is suspended until a timer, a signal or a result
	Stalled    Status = "stalled"    // it cannot go on until it is retried
	Succeeded  Status = "succeeded"  // its function returned no error
	Failed     Status = "failed"     // its function returned an error, and its compensations have run
	Cancelled  Status = "cancelled"  // as Failed, with ErrCancelled after a cancellation
	Terminated Status = "terminated" // it was ended from outside, without compensations
)

// Failing selects the unfinished runs with a step that is being retried, in [Manager.List] and
// [Manager.Find]. The Status of such a [Run] is Running or Waiting.
const Failing Status = "failing"

// Statuses returns all statuses that a [Run] can have, with the final ones last.
func Statuses() []Status {
	return []Status{Running, Waiting, Stalled, Succeeded, Failed, Cancelled, Terminated}
}

// Finished reports whether the status is final.
func (s Status) Finished() bool { return runlog.Status(s).Finished() }

// A StepKind names the function that made a step. Its values are stored.
type StepKind string

// The kinds of step.
const (
	KindStep         StepKind = "step"
	KindCall         StepKind = "call"
	KindSleep        StepKind = "sleep"
	KindSignal       StepKind = "signal"
	KindChild        StepKind = "child"
	KindRace         StepKind = "race"
	KindCompensation StepKind = "compensation"
	KindSelect       StepKind = "select"
	KindDetach       StepKind = "detach"
	KindNow          StepKind = "now"
)

// A Run describes one run. It has no input or result.
type Run struct {
	Status     Status     `json:"status"`
	Version    int        `json:"version"`
	Started    time.Time  `json:"started"`
	Ended      time.Time  `json:"ended,omitzero"`
	Cancelling bool       `json:"cancelling,omitempty"` // it was cancelled and has not finished
	Error      string     `json:"error,omitempty"`      // why it does not go on, or else the function's error; for operators
	Pending    []StepInfo `json:"pending,omitempty"`    // the first 100 steps that have begun and not ended

	Failing   bool            `json:"failing,omitempty"`  // a step, or an item of a sweep, is being retried
	Held      bool            `json:"held,omitempty"`     // it waits for newer code, as Error says; not set by Watch
	Progress  json.RawMessage `json:"progress,omitempty"` // see Ctx.SetProgress
	Deadline  time.Time       `json:"deadline,omitzero"`
	Continued int             `json:"continued,omitempty"` // how often
	Untaken   int             `json:"untaken,omitempty"`   // signals, also after its end

	// Rejection is the text of the application's entity.Error with which the run has failed, such as "insufficient funds".
	// It is empty if the run has not failed, or has failed for another reason. Show it to clients instead of Error, which
	// can have internal details, such as the name of a host.
	Rejection string `json:"rejection,omitempty"`

	// Divergence says how a replay has differed from the stored steps, and is empty if none has. See [Manager.Skip].
	Divergence string `json:"divergence,omitempty"`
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

	// Warning is set by a dry run of Restart, to one of these:
	//
	//   - "may be undone": the step is kept, although an OnFailure or a Finally has run.
	//   - "signal put back": the wait is repeated, and so takes its old signal again.
	//   - "passed over": the step's outcome is unknown, and this node's code no longer reaches it. The
	//     restarted run will diverge.
	//
	// Skip sets it to one of these:
	//
	//   - "passed over": the replay has not reached the step. The code may reach it after its new
	//     steps, or may do its work again under another name.
	//   - "cancellation deferred": as "passed over", but the run is cancelled. It still executes the new
	//     steps, until it has got back to its compensations.
	//   - "may stay uncompensated": a cancelled run passes over a call or a child whose result it has
	//     not seen. It ends at its first new step, without an OnFailure that follows the request.
	//   - "may stay unfinished": a cancelled run passes over the step at which a [WithoutCancel]
	//     waits. It leaves that body unfinished if a new wait or child precedes it.
	//   - "changed": the code passes another recipient or argument, and gets the stored result.
	//   - "not registered": the code lacks this compensation, which will never run.
	//   - "not replayed": this compensation has ended and has changed since. Later ones may read
	//     variables that it leaves unset.
	//   - "field ignored": Name is no step but a stored field, as Type.key. The code goes on without its data.
	Warning string `json:"warning,omitempty"`

	// Undo is only set by Inspect, for a step with a [Ctx.Undo]. It is "done" once that has run, "owed" if it runs
	// when the function fails, and "not needed" if the step has had no effect or the run has succeeded. It is "skipped"
	// if [Manager.Skip] has given the undo up.
	Undo string `json:"undo,omitempty"`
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

func summarize(h *runlog.History, _ entity.None) (Run, error) {
	if h.Status == "" {
		return Run{}, ErrNotFound
	}
	start := h.Start
	r := Run{
		Status: Status(h.Status), Version: start.Version, Started: runlog.TimeOf(start.Origin()), Deadline: runlog.TimeOf(start.Deadline),
		Continued: start.Turn, Untaken: h.Signals.Count,
	}
	if h.Stall != nil {
		r.Error = runlog.ErrorText(h.Stall.Error)
	} else if h.Outcome != nil {
		r.Error = runlog.ErrorText(h.Outcome.Error)
	}
	if h.Divergence != nil {
		r.Divergence = h.Divergence.Text
	}
	if h.Progress != nil {
		r.Progress = h.Progress.Value
	}
	if h.Failure != nil {
		r.Error = cmp.Or(r.Error, runlog.ErrorText(h.Failure.Error))
	}
	if r.Status == Failed {
		r.Rejection = runlog.ApplicationErrorIn(runlog.ErrorOf(h.Outcome.Error))
	}
	if h.Status.Finished() {
		r.Ended = runlog.TimeOf(h.Outcome.At)
		return r, nil
	}
	r.Cancelling = h.Cancel != nil
	r.Pending = stepsOf(pendingSteps(h))
	if e := h.Executions.Parked; e != nil {
		r.Pending = withLimited(r.Pending, e.Step, e.Limit, e.Since)
	}
	r.Failing = r.Status != Stalled && slices.ContainsFunc(r.Pending, func(s StepInfo) bool { return s.Failures > 0 })
	r.Failing = r.Failing || h.IsFailing()
	r.Pending = r.Pending[:min(len(r.Pending), maxPending)]
	return r, nil
}

// pendingSteps returns the stored steps of [Run.Pending].
//
// Once a function has registered a compensation, the start of each Step is stored, so that the step
// can be undone. If the run stalls during the first attempt, nothing waits for that step any more.
// It is left out, as it is in a run without a compensation, which has not stored it. The steps that
// are stored early in every run stay listed: those of compensations, those that follow a
// [runlog.WriteAhead], and the pages of sweeps that have a checkpoint.
func pendingSteps(h *runlog.History) map[string]*runlog.Step {
	if h.Status != runlog.StatusStalled || h.Executions.WriteAhead {
		return h.Open
	}
	pending := maps.Clone(h.Open)
	maps.DeleteFunc(pending, func(_ string, s *runlog.Step) bool {
		inFirstAttempt := s.Kind == runlog.KindStep && len(s.Attempts) == 0
		return inFirstAttempt && !s.Compensating && s.Sweep == nil
	})
	return pending
}

// stepsOf describes steps in the order in which they began.
func stepsOf(steps map[string]*runlog.Step) (all []StepInfo) {
	for _, s := range steps {
		all = append(all, infoOf(s))
	}
	sorting.Func(all, StepInfo.compare)
	return all
}

func infoOf(s *runlog.Step) StepInfo {
	info := StepInfo{
		Name: s.Step, Kind: StepKind(s.Kind), Target: s.Awaited(), Began: runlog.TimeOf(s.Began()), Failures: s.Failures(), Error: runlog.ErrorText(s.Failure()),
	}
	if s.Signal != nil {
		info.Target = s.Signal.Name
	} else if to := s.Call(); to.Type != "" {
		info.Target = to.Type + "/" + printable.ID(to.ID)
	}
	if s.Done() {
		info.Ended = runlog.TimeOf(max(s.End.At, s.Began()))
	} else {
		info.Due = runlog.TimeOf(s.Due())
	}
	if s.Sweep != nil && s.Sweep.Failing > 0 && !s.Done() {
		info.Error = cmp.Or(info.Error, fmt.Sprintf("%d of %d items are failing", s.Sweep.Failing, s.Sweep.Taken))
	}
	return info
}

// summarizeOn adds why this node would not execute a run.
func summarizeOn(host *runentity.Host, h *runlog.History) (Run, error) {
	r, err := summarize(h, entity.None{})
	if r.Status == Running && !host.Runner.Alive(h.Executions.Holder()) {
		problem := host.Blocker(h)
		r.Held, r.Error = problem != "", cmp.Or(problem, r.Error)
	}
	return r, err
}

// describe adds what only this node knows: the steps that it is running, and the latest progress.
func describe(host *runentity.Host, id string, h *runlog.History) (Run, error) {
	r, err := summarizeOn(host, h)
	if err != nil || r.Status.Finished() {
		return r, err
	}
	for _, a := range host.Monitor.Running(host.Caller(id)) {
		if s := h.Steps[a.Task]; s == nil {
			r.Pending = append(r.Pending, StepInfo{Name: a.Task, Kind: KindStep, Began: a.Since.UTC()})
		}
	}
	for _, w := range host.Runner.Permits.Waiting(id) {
		if len(r.Pending) < maxPending {
			r.Pending = withLimited(r.Pending, w.Name, w.Limit, w.Since)
		}
	}
	sorting.Func(r.Pending, StepInfo.compare)
	if latest := host.Listeners.Progress(h.Executions.Holder()); latest != nil {
		r.Progress = latest
	}
	return r, nil
}

// withLimited records in a run's pending steps that one waits for a limit.
func withLimited(pending []StepInfo, step, limit string, since int64) []StepInfo {
	i := slices.IndexFunc(pending, func(s StepInfo) bool { return s.Name == step })
	if i < 0 {
		i, pending = len(pending), append(pending, StepInfo{Name: step, Kind: KindStep, Began: runlog.TimeOf(since)})
	}
	pending[i].Target = "limit " + limit
	return pending
}

// A Detail is everything that is stored of a run, for operators' tools.
type Detail struct {
	Run
	Since         time.Time // when it last became stalled, if it is
	Input, Result Payload
	Steps         []StepDetail   // in the order in which they began
	Signals       []QueuedSignal // that the run has not taken
	// Owed has the compensations that a stalled or terminated run has not finished, with the latest
	// registration first. Its children are runs of their own, and have their own lists.
	Owed []Compensation
	// Skipped has the compensations that [Manager.Skip] has given up. They never run.
	Skipped []Compensation
}

// A Compensation is one that a run has registered.
type Compensation struct {
	Kind string `json:"kind"`          // "Undo", "OnFailure" or "Finally"
	Name string `json:"name"`          // for an Undo, that of its step
	Key  string `json:"key,omitempty"` // the [Ctx.UndoKey] of an Undo whose step is a [Step]
}

// A Payload is an encoded value.
type Payload struct {
	Data  []byte // nil if there is no value
	Codec string // the name of its wire.Codec; empty if that is not known on this node
}

// A StepDetail is a step with its result.
type StepDetail struct {
	StepInfo
	TargetID string // the exact ID of a callee or a child, which Target may shorten
	Result   Payload
	Retried  []Attempt // the first and the last four of the failed attempts that were retried
}

// An Attempt is a failed attempt of a step.
type Attempt struct {
	Number int       `json:"number"`
	Began  time.Time `json:"began"` // after the first attempt, when it was due; Ended if that is not kept
	Ended  time.Time `json:"ended"`
	Retry  time.Time `json:"retry"` // when the next one was due
	Error  string    `json:"error"`
}

// A QueuedSignal is a signal that was sent to a run.
type QueuedSignal struct {
	Name  string
	Sent  time.Time
	Value Payload
}

// codecOf returns the codec of a step's result.
func codecOf(host *runentity.Host, s *runlog.Step) string {
	switch s.Kind {
	case runlog.KindSignal:
		return signalCodec(s.Signal)
	case runlog.KindCall:
		if callee := console.Find(host.Node.Component, s.Call().Type); callee != nil {
			return callee.Codec
		}
		return ""
	case runlog.KindChild:
		return ""
	default:
		return host.Type.CodecName()
	}
}

// undoOf returns [StepInfo.Undo].
func undoOf(h *runlog.History, s *runlog.Step) string {
	switch undo := h.Compensations[runlog.UndoName(s.Step)]; {
	case undo == nil && h.Waived[runlog.UndoName(s.Step)] != nil:
		return "skipped"
	case undo == nil:
		return ""
	case h.Undone(s):
		return "done"
	case h.Owes(undo) && h.Status != runlog.StatusSucceeded:
		return "owed"
	}
	return "not needed"
}

// owedBy returns [Detail.Owed].
func owedBy(host *runentity.Host, id string, h *runlog.History) []Compensation {
	if h.Status != runlog.StatusStalled && h.Status != runlog.StatusTerminated {
		return nil
	}
	return compensationsOf(host, id, h, h.Owed())
}

func compensationsOf(host *runentity.Host, id string, h *runlog.History, registered []*runlog.Registered) (all []Compensation) {
	for _, e := range registered {
		step, paired := e.Undoes()
		c := Compensation{Kind: "OnFailure", Name: step}
		if paired {
			c.Kind = "Undo"
		} else if e.Always {
			c.Kind = "Finally"
		}
		if s := h.Steps[step]; paired && s != nil && s.Kind == runlog.KindStep {
			c.Key = runlog.StepKey(host.Node.Name(), host.Type.TypeName, id, h, step)
		}
		all = append(all, c)
	}
	return all
}

func attemptsOf(s *runlog.Step) (all []Attempt) {
	for _, e := range s.Attempts {
		i := len(all)
		if i > 0 && all[i-1].Number == e.Attempt { // an operator has brought its retry forward
			all[i-1].Retry = runlog.TimeOf(e.Due)
			continue
		}
		a := Attempt{e.Attempt, runlog.TimeOf(e.Began), runlog.TimeOf(e.At), runlog.TimeOf(e.Due), runlog.ErrorText(e.Error)}
		if i > 0 && all[i-1].Number == e.Attempt-1 && !all[i-1].Retry.IsZero() {
			a.Began = all[i-1].Retry
		} else if i > 0 {
			a.Began = a.Ended
		}
		all = append(all, a)
	}
	return all
}

// Inspect reads a run from the store, or returns [ErrNotFound]. It does not activate the run, and
// works while the run's node is down. Until the run has a compensation, a [Step] is stored only once an attempt has ended; see
// [Manager.Executing].
//
//go:noinline
func (m *Manager) Inspect(ctx context.Context, id string) (Detail, error) {
	if m == nil {
		return Detail{}, runlog.ErrNotJoined
	}
	j := joinedOf(m)
	h, err := j.Peek(ctx, id)
	if errors.Is(err, ErrNotFound) { // not for long, because it must work while the run's node is down
		brief, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = j.Inbox.AwaitDelivery(brief, id) // a method may have committed its start
		h, err = j.Peek(ctx, id)
	}
	if err != nil {
		return Detail{}, err
	}
	codec := j.Type.CodecName()
	d := Detail{Input: Payload{h.Start.Input, codec}, Result: Payload{Codec: codec}, Owed: owedBy(j.Host, id, h)}
	d.Skipped = compensationsOf(j.Host, id, h, h.WaivedCompensations())
	if h.Outcome != nil {
		d.Result.Data = h.Outcome.Result
	}
	d.Run, err = summarizeOn(j.Host, h)
	if d.Status == Stalled {
		d.Since = runlog.TimeOf(h.Stall.At)
	}
	unhosted := map[string]bool{} // the pending requests that no member can answer
	for _, s := range h.Tasks {
		unhosted[s.Step] = !h.Status.Finished() && !j.Inbox.Hosted(ctx, s)
	}
	for i := range d.Pending {
		d.Pending[i].Unhosted = unhosted[d.Pending[i].Name]
	}
	for _, info := range stepsOf(h.Steps) {
		s := h.Steps[info.Name]
		info.Unhosted, info.Error = unhosted[info.Name], cmp.Or(info.Error, failedItems(h, s))
		info.Undo = undoOf(h, s)
		detail := StepDetail{StepInfo: info, TargetID: s.Call().ID, Retried: attemptsOf(s)}
		if s.Succeeded() {
			detail.Result = Payload{s.Result(), codecOf(j.Host, s)}
		}
		d.Steps = append(d.Steps, detail)
	}
	sorting.Stable(d.Steps, func(a, b StepDetail) int {
		return cmp.Or(a.Began.Compare(b.Began), h.Steps[a.Name].Last().Order-h.Steps[b.Name].Last().Order)
	})
	if e := h.Executions.Parked; e != nil && h.Steps[e.Step] == nil {
		d.Steps = append(d.Steps, StepDetail{StepInfo: withLimited(nil, e.Step, e.Limit, e.Since)[0]})
	}
	for _, e := range h.Signals.All() {
		d.Signals = append(d.Signals, QueuedSignal{e.Name, runlog.TimeOf(e.At), Payload{e.Value, signalCodec(e)}})
	}
	return d, err
}

// Executing returns the steps of a run whose functions are running on this node.
//
//go:noinline
func (m *Manager) Executing(id string) (steps []StepInfo) {
	if m == nil {
		return nil
	}
	for _, a := range joinedOf(m).Monitor.Running(joinedOf(m).Caller(id)) {
		steps = append(steps, StepInfo{Name: a.Task, Kind: KindStep, Began: a.Since.UTC(), Failures: a.Number - 1})
	}
	sorting.Func(steps, StepInfo.compare)
	return steps
}

func signalCodec(e *runlog.Signalled) string { return cmp.Or(e.Codec, wire.CBOR.Name()) }
