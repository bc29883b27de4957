package main

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
)

func remindersCommand(a *app) *cobra.Command {
	cmd := command("reminders TYPE ID", "List an entity's reminders", cobra.ExactArgs(2), func(ctx context.Context, args []string) error {
		var all []deliver.Reminder
		for after := ""; ; {
			var page adminjson.Reminders
			query := url.Values{"type": {args[0]}, "id": {args[1]}, "after": {after}, "limit": {"1000"}}
			if err := a.get(ctx, "/reminders?"+query.Encode(), &page); err != nil {
				return err
			}
			if page.Next <= after {
				break
			}
			all, after = append(all, page.Reminders...), page.Next
		}
		return table(&a.terminal, all, "NAME METHOD DUE REPEAT ATTEMPTS ERROR", func(r deliver.Reminder) []any {
			return []any{r.Name, r.Method, localTime(r.Due), r.Repeat, r.Attempts, oneLine(r.Error)}
		})
	}, a.typeNames)
	cmd.AddCommand(command("cancel TYPE ID NAME", "Delete a reminder", cobra.ExactArgs(3), func(ctx context.Context, args []string) error {
		if err := a.confirm(ctx, fmt.Sprintf("cancel reminder %.80q of %s %.80q", args[2], args[0], args[1]), "The reminder will not run again."); err != nil {
			return err
		}
		query := url.Values{"type": {args[0]}, "id": {args[1]}, "name": {args[2]}}
		return printAnswer(ctx, a, http.MethodDelete, "/reminders?"+query.Encode(), nil)
	}, a.typeNames))
	return cmd
}
