package manage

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
	"github.com/troupe-go/troupe/internal/workflows/control"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

// RunRestart is the response to the operation Restart.
type RunRestart struct {
	Message  string              `json:"message"`
	Repeated []workflow.StepInfo `json:"repeated"` // the first 1,000 of Manager.Restart, those in doubt first
	Total    int                 `json:"total"`    // all of those
}

// A runChange is the form of PUT /workflows/{name}/run.
type runChange struct {
	operation, reason, from string
	signal, value, key      string
	fromBeginning, dryRun   bool
	needsKeys               bool            // it is refused if a key is in doubt
	newKeys                 []string        // nil unless the keys are chosen
	expect                  workflow.Status // the run must have it; empty for a request that names one run
}

// anyStatus expects no certain status, only a run to which the operation still applies.
const anyStatus workflow.Status = "any"

var (
	runOperations  = []string{"cancel", "retry", "wake", "terminate", "delete", "restart", "retrynow", "signal"}
	errOtherStatus = errors.New("the run has another status now")
)

func parseRunChange(form func(string) string) (runChange, error) {
	c := runChange{operation: strings.ToLower(form("operation")), reason: form("reason"), from: form("from"), expect: workflow.Status(form("expect"))}
	c.signal, c.value, c.key = form("signal"), form("value"), form("key")
	if c.operation == "restartwithkeys" {
		c.operation = "restart"
		if err := json.Unmarshal([]byte(form("newKeys")), &c.newKeys); err != nil || c.newKeys == nil {
			return c, errors.New("newKeys must be a JSON array of the names of steps, which may be empty")
		}
	}
	var beginningErr, dryErr, keysErr error
	c.needsKeys, keysErr = strconv.ParseBool(cmp.Or(form("needsKeys"), "false"))
	c.fromBeginning, beginningErr = strconv.ParseBool(cmp.Or(form("fromBeginning"), "false"))
	c.dryRun, dryErr = strconv.ParseBool(cmp.Or(form("dryRun"), "false"))
	switch {
	case beginningErr != nil || dryErr != nil || keysErr != nil:
		return c, errors.New("needsKeys, fromBeginning and dryRun must be true or false")
	case c.newKeys == nil && form("newKeys") != "":
		return c, errors.New("only RestartWithKeys takes newKeys")
	case c.operation != "restart" && (c.from != "" || c.fromBeginning || c.dryRun):
		return c, errors.New("only Restart takes from, fromBeginning and dryRun")
	case c.from != "" && c.fromBeginning:
		return c, errors.New("give from or fromBeginning, not both")
	case !slices.Contains(append(workflow.Statuses(), workflow.Failing, anyStatus, ""), c.expect):
		return c, fmt.Errorf("expect must be any, failing or one of %v", workflow.Statuses())
	}
	return c, nil
}

// needsCode reports whether the operation has a run executed.
func (c runChange) needsCode() bool { return c.operation != "terminate" && c.operation != "delete" }

// check compares the run's status with the expected one. The run can still change before the operation.
func (c runChange) check(ctx context.Context, m *workflow.Manager, id string) error {
	if c.expect == "" || c.expect == anyStatus {
		return nil
	}
	run, err := m.Inspect(ctx, id)
	if err != nil || run.Status == c.expect || run.Failing && c.expect == workflow.Failing {
		return err
	}
	return fmt.Errorf("%w: %s", errOtherStatus, run.Status)
}

// apply returns the response.
func (c runChange) apply(ctx context.Context, n *troupe.Node, m *workflow.Manager, id string) (any, error) {
	if err := c.check(ctx, m, id); err != nil {
		return nil, err
	}
	done := func(text string, err error) (any, error) { return map[string]string{"message": text}, err }
	host := runentity.HostOf(n.Component, m.Name())
	switch c.operation {
	case "retrynow":
		if err := needUpgrade(n, "RetryNow"); err != nil {
			return nil, err
		}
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
	case "wake":
		return done("The run is being executed once, if it was waiting", m.Wake(ctx, id))
	case "terminate":
		return done("The run is terminated", m.Terminate(ctx, id, c.reason))
	case "delete":
		return done("The run is deleted", m.Delete(ctx, id))
	}
	return c.restart(ctx, m, id)
}

func (c runChange) restart(ctx context.Context, m *workflow.Manager, id string) (RunRestart, error) {
	var options []workflow.RestartOption
	text := "The run is restarted"
	if c.from != "" {
		options = append(options, workflow.From(c.from))
	}
	if c.fromBeginning {
		options = append(options, workflow.FromBeginning())
	}
	if c.newKeys != nil {
		options = append(options, workflow.NewKeys(c.newKeys...))
	} else if c.needsKeys && !c.dryRun {
		planned, err := m.Restart(ctx, id, append(options, workflow.DryRun())...)
		if i := slices.IndexFunc(planned, inDoubt); i >= 0 {
			err = fmt.Errorf("%w: choose the key of step %q, whose outcome is unknown and which a compensation may have undone", workflow.ErrCannotRestart, planned[i].Name)
		}
		if err != nil {
			return RunRestart{}, err
		}
	}
	if c.dryRun {
		options, text = append(options, workflow.DryRun()), "The run can be restarted; nothing was changed"
	}
	repeated, err := m.Restart(ctx, id, options...)
	if i := slices.IndexFunc(repeated, inDoubt); i >= 0 {
		repeated = slices.Concat(repeated[i:], repeated[:i])
	}
	return RunRestart{text, append([]workflow.StepInfo{}, repeated[:min(len(repeated), store.MaxPage)]...), len(repeated)}, err
}

func inDoubt(s workflow.StepInfo) bool { return s.Key != "" }

// outdated reports whether an error means that the run has changed since the client selected it.
func (c runChange) outdated(err error) bool {
	causes := []error{errOtherStatus, workflow.ErrNotFound, workflow.ErrFinished, workflow.ErrNotStalled, runentity.ErrNoRetry}
	return c.expect != "" && slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

func (wr workflowRoutes) change(w http.ResponseWriter, r *http.Request) {
	form, ok := parseForm(w, r)
	if !ok {
		return
	}
	c, err := parseRunChange(form)
	if !slices.Contains(runOperations, c.operation) {
		notSupported(w, "Cancel, Retry, RetryNow, Signal, Wake, Terminate, Delete or Restart")
		return
	}
	if err != nil {
		writeMessage(w, http.StatusBadRequest, err.Error())
		return
	}
	m := wr.find(w, r, !c.needsCode())
	if m == nil {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	switch doc, err := c.apply(ctx, wr.node, m, r.URL.Query().Get("id")); {
	case err == nil:
		writeJSON(w, http.StatusOK, doc)
	case c.outdated(err):
		writeMessage(w, http.StatusPreconditionFailed, err.Error())
	case workflowErrorStatus(err) == http.StatusServiceUnavailable && !c.dryRun && entity.OutcomeOf(err) == entity.Unknown:
		writeMessage(w, http.StatusServiceUnavailable, "The request may still take effect: "+err.Error())
	default:
		writeWorkflowError(w, err)
	}
}
