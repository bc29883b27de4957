package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/workflow"
)

const startHelp = `Start a run, and return once that is stored. A repeat with the same input does nothing.

JSON is the input; "-" reads it from standard input. The command needs the token,
and the node must run with -manage-allow-calls (or manage.Options.AllowCalls).`

func startRunCommand(a *app) *cobra.Command {
	cmd := command("start NAME ID [JSON]", "Start a run", cobra.RangeArgs(2, 3), func(ctx context.Context, args []string) error {
		restoreNumbers(args)
		name := strings.TrimPrefix(args[0], workflow.TypePrefix)
		c := &caller{app: a, starts: true}
		err := c.call(ctx, append([]string{workflow.TypePrefix + name, args[1], console.StartRun}, args[2:]...))
		if err == nil && !a.json {
			a.line("Run %q of workflow %q is started.", args[1], name)
		}
		return err
	}, a.workflowNames)
	cmd.Long = startHelp
	return cmd
}
