package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/entities/inbox"
)

func setAsideCommand(a *app) *cobra.Command {
	return command("set-aside TYPE ID", "Make a dead letter of an entity's failing message", cobra.ExactArgs(2), func(ctx context.Context, args []string) error {
		action := fmt.Sprintf("set the failing message of %s %.80q aside", args[0], args[1])
		if err := a.confirm(ctx, action, "Later messages will run before it. If it is a request or the call of a run, that fails."); err != nil {
			return err
		}
		return change(ctx, a, "/inbox?"+url.Values{"type": {args[0]}, "id": {args[1]}}.Encode(), "SetAside")
	}, a.typeNames)
}

// A letterChange retries or discards dead letters.
type letterChange struct {
	name, warning string
	query         url.Values
	dryRun        bool
}

func changeLettersCommand(a *app, name, short, warning string) *cobra.Command {
	c := &letterChange{name: name, warning: warning, query: url.Values{}}
	cmd := command(name+" {ID | --type TYPE [--entity ID] | --error TEXT}", short, cobra.MaximumNArgs(1), func(ctx context.Context, args []string) error {
		selects := c.query.Has("type") || c.query.Has("error") && !c.query.Has("id")
		if len(args) == 0 && selects {
			return c.changeMany(ctx, a)
		} else if len(args) == 0 || len(c.query) > 0 || c.dryRun {
			return fail(exitUsage, "give either an ID alone, or --type, --error or both; --entity needs --type")
		}
		if _, err := strconv.ParseUint(args[0], 10, 63); err != nil {
			return fail(exitUsage, `%q is not an ID from "troupe dead-letters"`, args[0])
		}
		if err := a.confirm(ctx, name+" dead letter "+args[0], warning); err != nil {
			return err
		}
		return change(ctx, a, "/dead-letters/"+args[0], name)
	})
	filter := func(flag, field, usage string) { // the node refuses an empty value
		cmd.Flags().Func(flag, usage, func(value string) error { c.query.Add(field, value); return nil })
	}
	filter("type", "type", "in place of an ID: all dead letters of this entity `type`")
	filter("entity", "id", "only those of the entity with this `ID`")
	filter("error", "error", "in place of an ID: all whose error contains this `text`")
	filter("method", "method", "only those of this `method`")
	filter("cause", "cause", "only those with exactly this `cause`, as the dashboard groups them")
	filter("until", "until", "only those up to this `ID`, to resume an interrupted command")
	cmd.Flags().BoolVar(&c.dryRun, "dry-run", false, "count what would be changed, and change nothing")
	return cmd
}

func (c *letterChange) changeMany(ctx context.Context, a *app) error {
	if until, err := strconv.Atoi(c.query.Get("until")); err == nil && until == 0 { // the node would select all
		return fail(exitUsage, "--until must be the ID of a dead letter")
	}
	r, err := c.pass(ctx, a, true)
	if err != nil {
		return err
	}
	if c.dryRun || r.Done+r.Cancelled == 0 {
		return a.result(r, c.describe(r)+"; nothing was changed")
	}
	if err := a.confirm(ctx, fmt.Sprintf("%s %d dead letters", c.name, r.Done), cmp.Or(c.warning, "Each goes to the end of its inbox.")); err != nil {
		return err
	}
	r, err = c.pass(ctx, a, false)
	if err != nil {
		return fmt.Errorf("%w; to resume, repeat the command with --until %s", err, c.query.Get("until"))
	}
	return a.result(r, c.describe(r))
}

// pass goes through the dead letters once. The first fixes the newest that any pass selects.
func (c *letterChange) pass(ctx context.Context, a *app, dry bool) (total inbox.BulkResult, _ error) {
	form := url.Values{"operation": {c.name}, "dryRun": {fmt.Sprint(dry)}}
	for after := int64(0); ; {
		query := maps.Clone(c.query)
		query.Set("after", fmt.Sprint(after))
		var part inbox.BulkResult
		if err := a.authorized(ctx, http.MethodPut, "/dead-letters?"+query.Encode(), form, &part); err != nil {
			return total, err
		}
		total.Add(part)
		total.Until = part.Until
		c.query.Set("until", fmt.Sprint(part.Until))
		if part.Next <= after {
			return total, nil
		}
		after = part.Next
		if !dry {
			a.note("%s: %d so far, of those up to ID %d", c.name, total.Done, total.Until)
		}
	}
}

func (c *letterChange) describe(r inbox.BulkResult) string {
	text := fmt.Sprintf("%s: %d dead letters", c.name, r.Done)
	if r.Cancelled > 0 {
		text += fmt.Sprintf("; discard: %d of cancelled reminders", r.Cancelled)
	}
	if r.Kept > 0 {
		text += fmt.Sprintf("; keep: %d of reminders that may have been cancelled, or of messages that may be repeats (check each, and retry it by its ID)", r.Kept)
	}
	return text
}
