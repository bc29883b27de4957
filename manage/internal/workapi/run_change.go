package workapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/workflows/control"
	"github.com/troupe-go/troupe/internal/workflows/restart"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// A restartAnswer is the whole response to the operation Restart.
type restartAnswer struct {
	adminjson.RunRestart
	MayBeUndone []string `json:"mayBeUndone,omitempty"` // steps that are kept
	PutBack     []string `json:"putBack,omitempty"`     // waits that take their old signals again
	PassedOver  []string `json:"passedOver,omitempty"`  // steps with an unknown outcome that the code no longer reaches
	Resumes     string   `json:"resumes,omitempty"`     // how a terminated run goes on
	Revision    string   `json:"revision,omitempty"`    // of a dry run
}

// A skipAnswer is the response to the operation Skip.
type skipAnswer struct {
	Message  string              `json:"message"`
	Accepted []workflow.StepInfo `json:"accepted"`           // the first 1,000 of Manager.Skip
	Total    int                 `json:"total"`              // all of those
	Revision string              `json:"revision,omitempty"` // of a dry run
}

// A runChange is the form of PUT /workflows/{name}/run.
type runChange struct {
	operation, reason, from string
	signal, value, key      string
	fromBeginning, dryRun   bool
	asCancelled             bool
	newKeys                 []string        // nil unless the keys are chosen
	expect                  workflow.Status // the run must have it; empty for a request that names one run
	revision                string          // the run must have it, unless it is empty
}

// anyStatus expects no certain status, only a run to which the operation still applies.
const anyStatus workflow.Status = "any"

var (
	runOperations  = []string{"cancel", "retry", "wake", "terminate", "delete", "restart", "skip", "retrynow", "signal"}
	errOtherStatus = errors.New("the run has another status now")
)

// parseRunChange reads a form. It refuses a field that its operation would ignore, because the
// operator expects that field to have an effect.
func parseRunChange(form func(string) string) (runChange, error) {
	c := runChange{operation: strings.ToLower(form("operation")), reason: form("reason"), from: form("from"), expect: workflow.Status(form("expect"))}
	c.signal, c.value, c.key, c.revision = form("signal"), form("value"), form("key"), form("revision")
	if c.operation == "restartwithkeys" {
		c.operation = "restart"
		if err := json.Unmarshal([]byte(form("newKeys")), &c.newKeys); err != nil || c.newKeys == nil {
			return c, errors.New("newKeys must be a JSON array of the names of steps, which may be empty")
		}
	}
	if c.operation == "restartascancelled" {
		c.operation, c.asCancelled = "restart", true
	}
	var beginningErr, dryErr error
	c.fromBeginning, beginningErr = strconv.ParseBool(cmp.Or(form("fromBeginning"), "false"))
	c.dryRun, dryErr = strconv.ParseBool(cmp.Or(form("dryRun"), "false"))
	switch {
	case cmp.Or(beginningErr, dryErr) != nil:
		return c, errors.New("fromBeginning and dryRun must be true or false")
	case c.newKeys == nil && form("newKeys") != "":
		return c, errors.New("only RestartWithKeys takes newKeys")
	case (c.operation != "restart" || c.asCancelled) && (c.from != "" || c.fromBeginning):
		return c, errors.New("only Restart takes from and fromBeginning")
	case c.operation != "restart" && c.operation != "skip" && c.dryRun:
		return c, errors.New("only Restart and Skip take dryRun")
	case c.operation == "signal" && c.revision != "":
		return c, errors.New("a signal takes no revision")
	case c.from != "" && c.fromBeginning:
		return c, errors.New("give from or fromBeginning, not both")
	case !slices.Contains(append(workflow.Statuses(), workflow.Failing, anyStatus, ""), c.expect):
		return c, fmt.Errorf("expect must be any, failing or one of %v", workflow.Statuses())
	}
	return c, nil
}

// needsCode reports whether the operation has a run executed.
func (c runChange) needsCode() bool { return c.operation != "terminate" && c.operation != "delete" }

// check compares the run with the expected status and revision. It returns the part of the run's revision that
// must not change before the operation. Only a restart depends on the steps, so a busy run can still be stopped.
func (c runChange) check(ctx context.Context, runs control.Client, id string) (revision string, _ error) {
	expectsStatus := c.expect != "" && c.expect != anyStatus
	if !expectsStatus && c.revision == "" && !c.dryRun {
		return "", nil
	}
	h, err := runs.History(ctx, id)
	if err != nil {
		return "", err
	}
	revision = h.Revision()
	if previewed := c.operation == "restart" && (c.dryRun || c.revision != ""); !previewed {
		revision, _, _ = strings.Cut(revision, ".")
	}
	switch {
	case expectsStatus && c.expect != workflow.Status(h.Status) && c.expect != workflow.Status(listedStatus(h)):
		return "", fmt.Errorf("%w: %s", errOtherStatus, h.Status)
	case c.revision != "" && !strings.HasPrefix(c.revision, revision):
		return "", runentity.ErrChanged
	}
	return revision, nil
}

// apply carries out the operation, and returns the response.
func (c runChange) apply(ctx context.Context, n *troupe.Node, m *workflow.Manager, id string) (any, error) {
	host := runentity.HostOf(n.Component, m.Name())
	revision, err := c.check(ctx, control.Client{Host: host}, id)
	if err != nil {
		return nil, err
	}
	ctx = control.WithRevision(ctx, revision) // the run's entity checks again, in the commit of the change
	done := func(text string, err error) (any, error) { return map[string]string{"message": text}, err }
	switch c.operation {
	case "retrynow":
		return done("The failing steps are being retried", control.SendToStarted(ctx, host, host.Type.RetryNow, id, entity.None{}))
	case "signal":
		signal, err := control.SignalFromJSON(c.signal, c.value)
		if err != nil {
			return nil, err
		}
		return done("The signal is stored", control.Client{Host: host}.Signal(entity.WithKey(ctx, c.key), id, signal))
	case "cancel":
		return done("The run is being cancelled", m.Cancel(ctx, id))
	case "retry":
		return done("The run is being executed again", m.Retry(ctx, id))
	case "skip":
		return c.skip(ctx, m, id, revision)
	case "wake":
		return done("The run is being executed once, if it was waiting", m.Wake(ctx, id))
	case "terminate":
		return done("The run is terminated", m.Terminate(ctx, id, c.reason))
	case "delete":
		return done("The run is deleted", m.Delete(ctx, id))
	}
	return c.restart(ctx, host, m, id, revision)
}

// restart restarts a run, or previews that. It always makes a dry run first, to describe the steps
// that are repeated, and to check that the plan is still the one that the operator has confirmed.
func (c runChange) restart(ctx context.Context, host *runentity.Host, m *workflow.Manager, id, revision string) (restartAnswer, error) {
	var options []workflow.RestartOption
	if c.from != "" {
		options = append(options, workflow.From(c.from))
	}
	if c.fromBeginning {
		options = append(options, workflow.FromBeginning())
	}
	if c.asCancelled {
		options = append(options, workflow.AsCancelled())
	}
	if c.newKeys != nil {
		options = append(options, workflow.NewKeys(c.newKeys...))
	}
	steps, err := m.Restart(ctx, id, append(options, workflow.DryRun())...)
	if err != nil {
		return restartAnswer{}, err
	}
	h, err := control.Client{Host: host}.History(ctx, id)
	if err != nil {
		return restartAnswer{}, err
	}
	var names []byte
	for _, s := range steps {
		names = strconv.AppendQuote(names, s.Name)
	}
	withPlan := fmt.Sprintf("%s%.6x", revision, runlog.Digest(names)) // the plan also depends on the run's children
	if !slices.Contains([]string{"", revision, withPlan}, c.revision) {
		return restartAnswer{}, runentity.ErrChanged
	}
	answer, err := c.review(steps)
	answer.Resumes = c.resumption(h)
	if err != nil || c.dryRun {
		answer.Message, answer.Revision = "The run can be restarted; nothing was changed", withPlan
		return answer, err
	}
	answer.Message = "The run is restarted"
	_, err = m.Restart(ctx, id, options...)
	return answer, err
}

// resumption says what a terminated run does after the restart. It returns "" if the run goes back to a step instead.
func (c runChange) resumption(h *runlog.History) string {
	switch {
	case h.Status != runlog.StatusTerminated || c.from != "" || c.fromBeginning:
		return ""
	case h.Failure != nil:
		return "The run goes on with its compensations, and tries a failed one again."
	case c.asCancelled || h.OnlyCompensates():
		return "The run executes no further step. Only its compensations run, and those of its children."
	case h.Cancel != nil:
		return "The run goes on with its cancellation: it finishes the steps that had begun, and then runs its compensations. " + toUndoOnly
	}
	return "The run goes on where it was terminated: it finishes the steps that had begun, and executes the later ones. " + toUndoOnly
}

const toUndoOnly = "To run only its compensations, restart it as cancelled."

// skip lets a diverged run go on with the current code, or previews that.
func (c runChange) skip(ctx context.Context, m *workflow.Manager, id, revision string) (skipAnswer, error) {
	answer := skipAnswer{Message: "The run goes on with the current code"}
	var options []workflow.RestartOption
	if c.dryRun {
		answer = skipAnswer{Message: "The difference can be skipped; nothing was changed", Revision: revision + "."}
		options = append(options, workflow.DryRun())
	}
	accepted, err := m.Skip(ctx, id, options...)
	answer.Accepted, answer.Total = accepted[:min(len(accepted), driver.MaxPage)], len(accepted)
	return answer, err
}

// review describes the steps of a dry run. It returns an error if one of them needs the operator's decision.
func (c runChange) review(steps []workflow.StepInfo) (a restartAnswer, _ error) {
	doubts, others := []workflow.StepInfo{}, []workflow.StepInfo{}
	for _, s := range steps {
		switch {
		case s.Key != "" && c.newKeys == nil && !c.dryRun:
			return a, fmt.Errorf("%w: choose the key of step %q, whose outcome is unknown and which a compensation may have undone", workflow.ErrCannotRestart, s.Name)
		case s.Warning == restart.MayBeUndone:
			a.MayBeUndone = append(a.MayBeUndone, s.Name)
		case s.Warning == restart.SignalPutBack:
			a.PutBack = append(a.PutBack, s.Name)
		case s.Warning == restart.PassedOver:
			a.PassedOver = append(a.PassedOver, s.Name)
		case s.Key != "":
			doubts = append(doubts, s)
		default:
			others = append(others, s)
		}
	}
	a.Total = len(doubts) + len(others)
	a.Repeated = append(doubts, others...)[:min(a.Total, driver.MaxPage)]
	return a, nil
}

// outdated reports whether an error means that the run has changed since the client selected it.
func (c runChange) outdated(err error) bool {
	causes := []error{errOtherStatus, runentity.ErrChanged, workflow.ErrNotFound, workflow.ErrFinished, workflow.ErrNotStalled, runentity.ErrNoRetry}
	return (c.expect != "" || c.revision != "") && slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// Change applies the operation in the form to a run. A run that has changed since the client
// selected it gives 412, so that a bulk operation can pass over it.
func (wr Runs) Change(r *http.Request) (any, error) {
	if err := web.ParseForm(r); err != nil {
		return nil, err
	}
	c, err := parseRunChange(r.PostForm.Get)
	if !slices.Contains(runOperations, c.operation) {
		return nil, web.NotSupported("Cancel, Retry, RetryNow, Signal, Wake, Terminate, Delete, Restart or Skip")
	}
	if err != nil {
		return nil, web.BadRequest("%w", err)
	}
	m, err := wr.find(r, !c.needsCode())
	if err != nil {
		return nil, err
	}
	doc, err := c.apply(r.Context(), wr.Node, m, r.URL.Query().Get("id"))
	switch {
	case c.outdated(err):
		return nil, web.WithStatus(http.StatusPreconditionFailed, "%v", err)
	case c.dryRun:
		return doc, err
	}
	return doc, web.NoteUncertain(err)
}
