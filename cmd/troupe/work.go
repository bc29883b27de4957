package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/store/driver"
)

func tasksCommand(a *app) *cobra.Command {
	var after string
	var limit int
	cmd := command("tasks NAME", "List the tasks of one kind that have not ended, oldest first", cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		var all []console.Task
		for more := true; more; more = after != "" && len(all) < limit {
			var page console.TaskPage
			query := url.Values{"name": {args[0]}, "after": {after}, "limit": {fmt.Sprint(min(limit-len(all), driver.MaxPage))}}
			if err := a.authorized(ctx, http.MethodGet, "/tasks?"+query.Encode(), nil, &page); err != nil {
				return err
			}
			all, after = append(all, page.Tasks...), page.Next
		}
		if after != "" {
			a.note("there are more: continue with --after %s", after)
		}
		return table(&a.terminal, all, "ID STATUS CALLER FAILURES ARGUMENT ERROR", func(t console.Task) []any {
			caller, _ := url.QueryUnescape(t.CallerID) // the node has escaped it
			return []any{t.ID, t.Status, t.CallerType + "/" + printable.ID(caller), t.Failures, argumentOf(t), oneLine(t.Error)}
		})
	})
	cmd.Flags().StringVar(&after, "after", "", "list those after this `ID`")
	cmd.Flags().IntVar(&limit, "limit", 100, "list at most this many")
	cmd.AddCommand(command("cancel ID", "End a task, and give its entity an error as the result", cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		if err := a.confirm(ctx, "cancel task "+args[0], "It will not be retried. An attempt that has begun may have had its effect."); err != nil {
			return err
		}
		return printAnswer(ctx, a, http.MethodDelete, "/tasks?id="+url.QueryEscape(args[0]), nil)
	}))
	return cmd
}

func argumentOf(t console.Task) string {
	excerpt, _ := t.Argument.(map[string]any)
	text, _ := excerpt["text"].(string)
	return fmt.Sprintf("%.200s", text)
}

func schedulesCommand(a *app) *cobra.Command {
	return command("schedules", "List the schedules with their next due times", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		var list struct{ Schedules []console.Schedule }
		if err := a.get(ctx, "/schedules", &list); err != nil {
			return err
		}
		return table(&a.terminal, list.Schedules, "WORKFLOW RULE NEXT", func(s console.Schedule) []any { return []any{s.Workflow, s.Rule, localTime(s.Due)} })
	})
}

func signalCommand(a *app) *cobra.Command {
	var key string
	var cmd *cobra.Command
	cmd = command("signal NAME ID SIGNAL [JSON]", "Send a signal to a run", cobra.RangeArgs(3, 4), func(ctx context.Context, args []string) error {
		restoreNumbers(args)
		if key == "" && cmd.Flags().Changed("key") {
			return fail(exitUsage, "--key is empty")
		}
		form := url.Values{"operation": {"Signal"}, "signal": {args[2]}, "value": args[3:], "key": {strings.TrimPrefix(key, numberMark)}}
		return printAnswer(ctx, a, http.MethodPut, runPath(args[0], args[1]), form)
	}, a.workflowNames)
	cmd.Flags().StringVar(&key, "key", "", "an idempotency `key`, which makes it safe to repeat the command")
	return cmd
}

func endAttemptsCommand(a *app) *cobra.Command {
	return command("end-attempts TYPE", "End the hanging attempts of workflow.NAME or task.NAME", cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		if err := a.confirm(ctx, "end the hanging attempts of "+args[0], "Each fails as after its timeout, and may have had its effect."); err != nil {
			return err
		}
		return printAnswer(ctx, a, http.MethodDelete, "/attempts?type="+url.QueryEscape(args[0]), nil)
	}, a.typeNames)
}

func failuresCommand(a *app) *cobra.Command {
	return command("failures", "Count the runs that have failed in the last 24 hours, by cause", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		var all console.Failures
		if err := a.get(ctx, "/failures", &all); err != nil {
			return err
		}
		if all.Partial {
			a.note("some runs or causes are left out")
		}
		return table(&a.terminal, all.Groups, "WORKFLOW RUNS STEP CAUSE", func(g console.FailureGroup) []any { return []any{g.Workflow, g.Runs, cmp.Or(g.Step, "-"), g.Cause} })
	})
}
