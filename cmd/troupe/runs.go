package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/workflow"
)

// A runOperation changes a run of a workflow.
type runOperation struct {
	name, short, warning string
	statuses             []workflow.Status // of the runs that it applies to
}

var unfinished = slices.DeleteFunc(slices.Clone(listedStatuses), workflow.Status.Finished)

var restartable = []workflow.Status{workflow.Stalled, workflow.Succeeded, workflow.Failed, workflow.Cancelled, workflow.Terminated}

var runOperations = []runOperation{
	{"cancel", "Cancel runs", "A run will stop after its current steps, and run its compensations.", unfinished},
	{"retry", "Execute stalled runs again", "", []workflow.Status{workflow.Stalled}},
	{"retry-now", "Retry failing steps without waiting for their backoff", "", []workflow.Status{workflow.Failing}},
	{"wake", "Execute waiting runs once", "", []workflow.Status{workflow.Waiting, workflow.Failing}},
	{"terminate", "End runs at once, without compensations", "A run and its children will end at once. No compensation will run.", unfinished},
	{"delete", "Terminate runs and erase their data", "A run will be terminated, and its input, results and signals erased permanently.", listedStatuses},
	{"restart", "Execute runs again from a step", "The effects of a repeated step or call will happen again.", restartable},
	{"skip", "Let diverged runs go on with the current code", "A run will execute the new steps of the code. A renamed step will have its effect again.", []workflow.Status{workflow.Stalled}},
}

// A runChange is an operation with its flags.
type runChange struct {
	runOperation
	filter                runFilter
	search                url.Values // see addSearchFlags
	reason, from          string
	fromBeginning, dryRun bool
	asCancelled           bool
	newKeys               []string
	sameKeys              bool   // for the steps in doubt that are not in newKeys, which implies it
	revision              string // that the run must have, or ""
}

// A runAnswer is the response to an operation.
type runAnswer struct {
	adminjson.RunRestart
	MayBeUndone []string            `json:"mayBeUndone,omitempty"`
	PutBack     []string            `json:"putBack,omitempty"`
	PassedOver  []string            `json:"passedOver,omitempty"`
	Resumes     string              `json:"resumes,omitempty"`
	Revision    string              `json:"revision,omitempty"`
	Accepted    []workflow.StepInfo `json:"accepted,omitempty"` // by a skip
}

func changeRunsCommand(a *app, op runOperation) *cobra.Command {
	c := &runChange{runOperation: op, search: url.Values{}}
	var cmd *cobra.Command
	cmd = command(op.name+" NAME {ID | --status STATUS | --prefix TEXT}", op.short, cobra.RangeArgs(1, 2), func(ctx context.Context, args []string) error {
		for _, flag := range []string{"status", "prefix", "from", "revision"} { // an unset shell variable must not select more runs or other steps
			if f := cmd.Flags().Lookup(flag); f != nil && f.Changed && f.Value.String() == "" {
				return fail(exitUsage, "--%s must not be empty", flag)
			}
		}
		c.filter.name = args[0]
		if c.asCancelled {
			c.statuses, c.warning = []workflow.Status{workflow.Terminated}, "A run will execute its compensations, and no further step."
		}
		if err := c.checkUsage(len(args) == 2); err != nil {
			return err
		}
		if len(args) == 1 {
			return changeInBulk(ctx, a, c)
		}
		return c.changeOne(ctx, a, args[1])
	}, a.workflowNames)
	addSearchFlags(cmd, c.search)
	flags := cmd.Flags()
	flags.StringVar((*string)(&c.filter.status), "status", "", fmt.Sprintf("in place of an ID: all runs with this `status` of %v", op.statuses))
	flags.StringVar(&c.filter.prefix, "prefix", "", "in place of an ID: all runs whose ID begins with this `text`")
	flags.BoolVar(&c.dryRun, "dry-run", false, "print what would be changed, and change nothing")
	switch op.name {
	case "terminate":
		flags.StringVar(&c.reason, "reason", "", "a `text` that becomes part of the run's error")
	case "restart":
		flags.StringVar(&c.from, "from", "", "repeat this `step` and those after it; by default, the one that has failed")
		flags.BoolVar(&c.fromBeginning, "from-beginning", false, "keep no step")
		flags.BoolVar(&c.asCancelled, "as-cancelled", false, "run only the compensations of a terminated run")
		flags.StringArrayVar(&c.newKeys, "new-key", nil, "a compensation has undone this `step`, whose outcome is unknown; can be repeated")
		flags.StringVar(&c.revision, "revision", "", "restart only if the run is as in the dry run that has printed this `text`")
		flags.BoolVar(&c.sameKeys, "same-keys", false, "no compensation has undone a step whose outcome is unknown")
	}
	return cmd
}

func (c *runChange) checkUsage(hasID bool) error {
	switch bulk := c.filter.status != "" || c.filter.prefix != "" || len(c.search) > 0; {
	case c.filter.name == "":
		return fail(exitUsage, "give the name of a workflow")
	case hasID == bulk:
		return fail(exitUsage, "give either an ID, or filters such as --status, --prefix and --error")
	case c.filter.status != "" && !slices.Contains(c.statuses, c.filter.status):
		return fail(exitUsage, "for %s, --status must be one of %v", c.name, c.statuses)
	case c.from != "" && c.fromBeginning:
		return fail(exitUsage, "give --from or --from-beginning, not both")
	case c.asCancelled && (c.from != "" || c.fromBeginning || c.choosesKeys()):
		return fail(exitUsage, "--as-cancelled repeats no step, so it takes neither a step nor keys")
	case c.revision != "" && bulk:
		return fail(exitUsage, "--revision needs an ID")
	case c.dryRun && hasID && !c.hasPreview():
		return fail(exitUsage, "for %s, --dry-run needs --status or --prefix", c.name)
	}
	return nil
}

// send makes the request for one run. more has further fields of the form.
func (c *runChange) send(ctx context.Context, a *app, token, id string, more url.Values) (answer runAnswer, _ error) {
	form := url.Values{"operation": {strings.ReplaceAll(c.name, "-", "")}, "reason": {c.reason}, "from": {c.from}, "fromBeginning": {fmt.Sprint(c.fromBeginning)}}
	form.Set("revision", c.revision)
	maps.Copy(form, more)
	if c.asCancelled {
		form.Set("operation", "RestartAsCancelled")
	}
	if c.choosesKeys() {
		names, _ := json.Marshal(append([]string{}, c.newKeys...)) // strings
		form["operation"], form["newKeys"] = []string{"RestartWithKeys"}, []string{string(names)}
	}
	err := a.do(ctx, http.MethodPut, runPath(c.filter.name, id), token, form, &answer)
	if refusal, ok := errors.AsType[*statusError](err); ok && strings.Contains(refusal.message, "choose the key") {
		err = fmt.Errorf("%w: pass --new-key STEP if it has, and otherwise --same-keys", err)
	}
	return answer, err
}

// hasPreview reports whether the node can make a dry run of the operation.
func (c *runChange) hasPreview() bool { return c.name == "restart" || c.name == "skip" }

func (c *runChange) choosesKeys() bool { return c.sameKeys || len(c.newKeys) > 0 }

func (c *runChange) askForKeys(ctx context.Context, t *terminal, plan runAnswer) error {
	const question = `The outcome of step %s is unknown, and a compensation has run since.
  new:  that has undone it, so it must take effect again
  same: it has not, so it must not take effect twice
Which idempotency key? [new/same] `
	chosen := c.choosesKeys()
	for _, s := range plan.Repeated {
		if s.Key == "" || chosen {
			continue
		}
		switch t.ask(ctx, fmt.Sprintf(question, printable.Quote(s.Name))) {
		case "new":
			c.newKeys = append(c.newKeys, s.Name)
		case "same":
			c.sameKeys = true
		default:
			return errors.New("no key was chosen, so nothing was changed; scripts can pass --new-key STEP or --same-keys")
		}
	}
	return nil
}

func (c *runChange) changeOne(ctx context.Context, a *app, id string) error {
	token, err := a.token()
	if err != nil {
		return err
	}
	if c.hasPreview() && (c.dryRun || !a.yes) {
		plan, err := c.send(ctx, a, token, id, url.Values{"dryRun": {"true"}})
		if err != nil {
			return err
		}
		if c.dryRun {
			return c.printAnswer(&a.terminal, plan)
		}
		c.revision = plan.Revision
		printPreview(a.note, plan)
		if err := c.askForKeys(ctx, &a.terminal, plan); err != nil {
			return err
		}
	} else if !a.yes && c.warning != "" {
		var run struct{ Revision string }
		_ = a.authorized(ctx, http.MethodGet, runPath(c.filter.name, id)+"&limit=1", nil, &run) // a run that cannot be read can still be deleted
		c.revision = run.Revision
	}
	if err := a.confirm(ctx, fmt.Sprintf("%s run %s of %s", c.name, printable.Quote(id), c.filter.name), c.warning); err != nil {
		return err
	}
	answer, err := c.send(ctx, a, token, id, nil)
	if err != nil {
		return err
	}
	if c.hasPreview() {
		return c.printAnswer(&a.terminal, answer)
	}
	return a.done(answer.Message)
}

func (c *runChange) printAnswer(t *terminal, r runAnswer) error {
	if err := t.result(r, r.Message); err != nil || t.json {
		return err
	}
	printPreview(t.line, r)
	if r.Revision != "" && c.name == "restart" {
		t.line("To restart the run only as it is shown here, pass --revision %s", r.Revision)
	}
	return nil
}

func printPreview(line func(string, ...any), r runAnswer) {
	if len(r.Accepted) > 0 {
		printAccepted(line, r)
		return
	}
	if r.Resumes != "" {
		line("%s", printable.Text(r.Resumes))
	}
	for _, name := range r.PassedOver {
		line("Its outcome is unknown, and the code no longer reaches it, so the run will stall: %s", printable.Quote(name))
	}
	line("Completed steps and calls to repeat: %d", r.Total)
	for _, s := range r.Repeated {
		line("  %s", strings.TrimSpace(fmt.Sprintf("%s %s %s", s.Kind, printable.Quote(s.Name), s.Target)))
		if s.Key != "" {
			line("    its outcome is unknown, and a compensation may have undone it; key: %s", s.Key)
		}
	}
	if more := r.Total - len(r.Repeated); more > 0 {
		line("  and %d more", more)
	}
	for _, name := range r.MayBeUndone {
		line("Kept, although a compensation may have undone it: %s", printable.Quote(name))
	}
	for _, name := range r.PutBack {
		line("Its signal is put back, so this wait gets the same value again: %s", printable.Quote(name))
	}
}
