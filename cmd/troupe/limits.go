package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/manage"
)

func limitsCommand(a *app) *cobra.Command {
	return command("limits", "List the limits, and how many hold and await their permits", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		o, err := a.overview(ctx)
		if err != nil {
			return err
		}
		for _, n := range o.Nodes {
			if n.Error != "" {
				a.note("%s is not included: %s", n.Address, n.Error)
			} else if n.Release == "" {
				a.note("%s is not included: its release does not report limits", n.Address)
			}
		}
		return table(&a.terminal, o.Limits, "LIMIT HELD WAITING NUMBERS", func(l manage.LimitOverview) []any {
			return []any{l.Name, l.Held, l.Waiting, numbersOf(l)}
		})
	})
}

func numbersOf(l manage.LimitOverview) string { return strings.Join(l.Numbers, " or ") }
