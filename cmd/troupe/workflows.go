package main

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/workflow"
)

// listedStatuses are those that runs are counted and listed by.
var listedStatuses = slices.Insert(workflow.Statuses(), 2, workflow.Failing)

func workflowsCommand(a *app) *cobra.Command {
	cmd := command("workflows", "Count the runs of each workflow by status", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		var doc manage.Workflows
		if err := a.get(ctx, "/workflows", &doc); err != nil {
			return err
		}
		for _, w := range doc.Workflows {
			if w.Undeclared {
				a.note("No member declares workflow %q, so its unfinished runs cannot go on. Declare it again, or terminate them.", w.Name)
			}
		}
		header := "NAME " + strings.ToUpper(strings.Trim(fmt.Sprint(listedStatuses), "[]"))
		return table(&a.terminal, doc.Workflows, header, func(w manage.Workflow) []any {
			cells := []any{w.Name}
			for _, status := range listedStatuses {
				if n := w.Runs[status]; n < manage.MaxRunCount {
					cells = append(cells, n)
				} else {
					cells = append(cells, fmt.Sprint(n, "+"))
				}
			}
			return cells
		})
	})
	cmd.AddCommand(listRunsCommand(a), startRunCommand(a), itemsCommand(a), changeItemsCommand(a, "Retry", ""), changeItemsCommand(a, "Skip", skipWarning),
		command("show NAME ID", "Show a run and its steps; with the token, also its input and results", cobra.ExactArgs(2), func(ctx context.Context, args []string) error {
			return showRun(ctx, a, args[0], args[1])
		}, a.workflowNames))
	cmd.AddCommand(findRunsCommand(a), signalCommand(a), schedulesCommand(a), failuresCommand(a))
	for _, op := range runOperations {
		cmd.AddCommand(changeRunsCommand(a, op))
	}
	return cmd
}

func (a *app) workflowNames(ctx context.Context) (names []string) {
	for _, typ := range a.typeNames(ctx) {
		if name, ok := strings.CutPrefix(typ, workflow.TypePrefix); ok {
			names = append(names, name)
		}
	}
	return names
}

func runPath(name, id string) string {
	return "/workflows/" + url.PathEscape(name) + "/run?id=" + url.QueryEscape(id)
}

func listRunsCommand(a *app) *cobra.Command {
	var status, prefix string
	var after int64
	var limit int
	cmd := command("list NAME", "List a workflow's runs, oldest first", cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		statuses := listedStatuses
		switch {
		case status != "" && !slices.Contains(statuses, workflow.Status(status)):
			return fail(exitUsage, "--status must be one of %v", statuses)
		case limit < 1 || after < 0 || after > 0 && status == "" || args[0] == "":
			return fail(exitUsage, "give a name and a positive --limit, and --after only with --status")
		case status != "":
			statuses = []workflow.Status{workflow.Status(status)}
		}
		var all []adminjson.ListedRun
		for _, s := range statuses {
			runs, err := listRuns(ctx, a, runFilter{args[0], s, prefix}, after, limit)
			if err != nil {
				return err
			}
			all = append(all, runs...)
		}
		return table(&a.terminal, all, "ID STATUS SINCE STARTED", func(r adminjson.ListedRun) []any {
			return []any{r.ID, r.Status, localTime(r.Since), localTime(r.Started)}
		})
	}, a.workflowNames)
	cmd.Flags().StringVar(&status, "status", "", fmt.Sprintf("only this `status` of %v", listedStatuses))
	cmd.Flags().StringVar(&prefix, "prefix", "", "only runs whose ID begins with this `text`")
	cmd.Flags().Int64Var(&after, "after", 0, "continue a list at this `cursor`")
	cmd.Flags().IntVar(&limit, "limit", 100, "the most runs of each status")
	return cmd
}

// A runFilter selects runs of one workflow.
type runFilter struct {
	name   string
	status workflow.Status
	prefix string
}

// page reads one page of the runs.
func (f runFilter) page(ctx context.Context, a *app, after int64, limit int) (page adminjson.Runs, _ error) {
	path := fmt.Sprintf("/workflows/%s?status=%s&prefix=%s&after=%d&limit=%d", url.PathEscape(f.name), f.status, url.QueryEscape(f.prefix), after, limit)
	err := a.get(ctx, path, &page)
	if statusOf(err) == http.StatusNotFound { // with the token, the node also finds a workflow that is no longer declared
		err = a.authorized(ctx, http.MethodGet, path, nil, &page)
	}
	return page, err
}

func listRuns(ctx context.Context, a *app, f runFilter, after int64, limit int) (runs []adminjson.ListedRun, _ error) {
	for len(runs) < limit {
		page, err := f.page(ctx, a, after, min(limit-len(runs), manage.MaxRunCount))
		if err != nil {
			return nil, err
		}
		if runs = append(runs, page.Runs...); page.Next <= after {
			return runs, nil
		}
		after = page.Next
	}
	a.note("there are more: continue with --status %s --after %d", f.status, after)
	return runs, nil
}

func showRun(ctx context.Context, a *app, name, id string) error {
	var run adminjson.Run
	for after := int64(0); ; after = run.Next {
		var page adminjson.Run
		if err := a.authorized(ctx, http.MethodGet, fmt.Sprintf("%s&limit=1000&after=%d", runPath(name, id), after), nil, &page); err != nil {
			return err
		}
		page.Steps = append(run.Steps, page.Steps...)
		if run = page; run.Next <= after {
			break
		}
	}
	if a.json {
		return a.printJSON(run)
	}
	printRun(&a.terminal, name, id, run)
	if !run.Payloads {
		a.note("the input, results, progress and signal values need the token")
	}
	return table(&a.terminal, run.Steps, "STEP KIND BEGAN STATE RETRIES DETAIL", func(s adminjson.RunStep) []any {
		detail, _, _ := strings.Cut(s.Error, "\n")
		if detail == "" {
			detail = excerptText(s.Result)
		}
		state := stepState(s, run.Status)
		if s.Undo != "" {
			state += ", undo " + s.Undo
		}
		return []any{s.Name, strings.TrimSpace(string(s.Kind) + " " + s.Target), localTime(s.Began), state, s.Failures, fmt.Sprintf("%.200s", detail)}
	})
}

// printCompensations lists what a run and its descendants owe, and what a skip has given up.
func printCompensations(t *terminal, run adminjson.Run) {
	for _, c := range run.Owed {
		t.line("owes:      %s", describeCompensation(c))
	}
	for _, child := range run.Children {
		id, _ := url.QueryUnescape(child.QueryID) // the node has escaped it
		name := strings.TrimPrefix(child.Type, workflow.TypePrefix) + " " + printable.Quote(id)
		if child.Error != "" {
			t.line("child:     %s may owe compensations, but cannot be read: %s", name, child.Error)
		}
		for _, c := range child.Owed {
			t.line("child:     %s owes %s", name, describeCompensation(c))
		}
	}
	if run.MoreChildren {
		t.line("child:     further children were not read, and may owe compensations too")
	}
	for _, c := range run.Skipped {
		t.line("skipped:   %s", describeCompensation(c))
	}
}

func describeCompensation(c workflow.Compensation) string {
	text := c.Kind + " " + printable.Quote(c.Name)
	if c.Key != "" {
		text += ", whose step has the idempotency key " + c.Key
	}
	return text
}

func printRun(t *terminal, name, id string, run adminjson.Run) {
	status := string(run.Status)
	if run.Failing {
		status = string(workflow.Failing)
	}
	if run.Held {
		status += ", not executed"
	}
	if run.Cancelling {
		status += ", being cancelled"
	}
	t.line("%s %s: %s", name, printable.Quote(id), status)
	for _, field := range [][2]string{
		{"version", fmt.Sprint(run.Version)},
		{"started", localTime(run.Started)},
		{"deadline", localTime(run.Deadline)},
		{"continued", times(run.Continued)},
		{"stalled", localTime(run.Stalled)},
		{"ended", localTime(run.Ended)},
		{"error", oneLine(run.Error)},
		{"input", excerptText(run.Input)},
		{"progress", excerptText(run.Progress)},
		{"result", excerptText(run.Result)},
	} {
		if field[1] != "" {
			t.line("%-10s %s", field[0]+":", field[1])
		}
	}
	printCompensations(t, run)
	for _, s := range run.Signals {
		t.line("signal:    %s, sent %s and not taken %s", s.Name, localTime(s.Sent), excerptText(s.Value))
	}
	if more := run.Queued - len(run.Signals); more > 0 {
		t.line("signal:    %d more were not taken", more)
	}
	t.line("")
}

func times(n int) string {
	switch n {
	case 0:
		return ""
	case 1:
		return "once"
	}
	return fmt.Sprint(n, " times")
}

func stepState(s adminjson.RunStep, run workflow.Status) string {
	switch took := s.Ended.Sub(s.Began).Round(time.Millisecond); {
	case !s.Ended.IsZero() && s.Error != "":
		return fmt.Sprint("failed after ", took)
	case !s.Ended.IsZero():
		return fmt.Sprint("done in ", took)
	case !s.Executing.IsZero():
		return "running"
	case run.Finished() || run == workflow.Stalled:
		return "not finished"
	case s.Unhosted:
		return "no member has it"
	case s.Due.IsZero():
		return "waiting"
	case s.Kind == workflow.KindStep:
		return "retry at " + localTime(s.Due)
	}
	return "waiting until " + localTime(s.Due)
}

func excerptText(e *adminjson.Excerpt) string {
	switch {
	case e == nil:
		return ""
	case e.Truncated:
		return e.Text + "... (truncated)"
	}
	return e.Text
}

func localTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format(time.DateTime + " MST")
}
