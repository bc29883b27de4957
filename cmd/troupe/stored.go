package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
)

var errNegativeAfter = fail(exitUsage, "--after must not be negative")

func journalCommand(a *app) *cobra.Command {
	type line struct {
		Kind string `json:"kind"`
		adminjson.JournalRecord
	}
	var after int64
	cmd := command("journal TYPE ID", "Print an entity's stored state and events as JSON lines", cobra.ExactArgs(2), func(ctx context.Context, args []string) error {
		if after < 0 {
			return errNegativeAfter
		}
		var gap error
		for {
			var page adminjson.Journal
			query := url.Values{"type": {args[0]}, "id": {args[1]}, "after": {fmt.Sprint(after)}, "limit": {"1000"}}
			err := a.authorized(ctx, http.MethodGet, "/journal?"+query.Encode(), nil, &page)
			if err == nil && page.Snapshot != nil {
				err = a.printJSON(line{"snapshot", *page.Snapshot})
			}
			for i := 0; err == nil && i < len(page.Events); i++ {
				err = a.printJSON(line{"event", page.Events[i]})
			}
			if page.Missing > 0 && gap == nil {
				gap = fmt.Errorf("events %d to %d were pruned or deleted", after+1, after+page.Missing)
			}
			if err != nil || page.Next <= after {
				return cmp.Or(err, gap)
			}
			after = page.Next
		}
	}, a.typeNames)
	cmd.Flags().Int64Var(&after, "after", 0, "print only events after this sequence `number`")
	return cmd
}

func deadLettersCommand(a *app) *cobra.Command {
	var after int64
	var limit uint
	var typ, entity, method, text string
	isOther := func(d deadLetter) bool {
		otherRecipient := cmp.Or(typ, d.Type) != d.Type || cmp.Or(entity, d.Entity) != d.Entity
		return otherRecipient || cmp.Or(method, d.Method) != d.Method || !strings.Contains(d.Error, text)
	}
	cmd := command("dead-letters", "List durable messages that could not be handled", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		if after < 0 {
			return errNegativeAfter
		}
		var letters []deadLetter
		for uint(len(letters)) <= limit {
			var page struct {
				Letters []deadLetter `json:"deadLetters"`
				Next    int64
			}
			if err := a.authorized(ctx, http.MethodGet, fmt.Sprint("/dead-letters?after=", after), nil, &page); err != nil {
				return err
			}
			if page.Next <= after {
				break
			}
			letters, after = append(letters, slices.DeleteFunc(page.Letters, isOther)...), page.Next
		}
		if uint(len(letters)) > limit {
			a.note("there are more: continue with --after %d", letters[limit].ID-1)
			letters = letters[:limit]
		}
		return table(&a.terminal, letters, "ID TYPE ENTITY SENT ATTEMPTS ERROR METHOD ARGUMENT", func(d deadLetter) []any {
			summary, _, _ := strings.Cut(d.Error, "\n")
			return []any{d.ID, d.Type, printable.ID(escape(d.Entity)), localTime(d.Sent), d.Attempts, summary, d.Method, fmt.Sprintf("%.200s", excerptText(d.Argument))}
		})
	})
	cmd.Flags().Int64Var(&after, "after", 0, "list those after this `ID`")
	cmd.Flags().UintVar(&limit, "limit", 100, "list at most this many")
	cmd.Flags().StringVar(&typ, "type", "", "list those of this entity `type`")
	cmd.Flags().StringVar(&entity, "entity", "", "list those of the entity with this `ID`")
	cmd.Flags().StringVar(&method, "method", "", "list those of this `method`")
	cmd.Flags().StringVar(&text, "error", "", "list those whose error contains this `text`")
	cmd.AddCommand(setAsideCommand(a), changeLettersCommand(a, "retry", "Put messages back in their inboxes", ""),
		changeLettersCommand(a, "discard", "Delete messages", "A discarded message is deleted permanently."))
	return cmd
}

func projectionsCommand(a *app) *cobra.Command {
	cmd := command("projections", "List projections with their lag", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		var list struct{ Projections []adminjson.Projection }
		if err := a.get(ctx, "/projections", &list); err != nil {
			return err
		}
		return table(&a.terminal, list.Projections, "NAME TYPE MODE EVENTS UNREAD LAG FAILURE", func(p adminjson.Projection) []any {
			if p.MissedPruned && p.Failure == "" {
				p.Failure = "(began without events that KeepEvents had pruned)"
			}
			return []any{p.Name, p.Type, p.Mode, p.Events, p.Unread, fmt.Sprintf("%.1fs", p.LagSeconds), oneLine(p.Failure)}
		})
	})
	cmd.AddCommand(skipEventCommand(a))
	for _, op := range []struct{ name, short, warning string }{
		{"pause", "Stop reading events", ""},
		{"resume", "Continue reading events", ""},
		{"rebuild", "Reset the read model and replay all events", "The read model will be incomplete until all events are replayed."},
		{"retire", "Stop a projection and release its retained events", "Events that only this projection retains will be deleted."},
	} {
		cmd.AddCommand(command(op.name+" NAME", op.short, cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
			if err := a.confirm(ctx, op.name+" "+args[0], op.warning); err != nil {
				return err
			}
			var p adminjson.Projection
			path := "/projections/" + url.PathEscape(args[0])
			if err := a.authorized(ctx, http.MethodPut, path, url.Values{"operation": {op.name}}, &p); err != nil {
				return err
			}
			if op.name != "rebuild" || p.Mode != "running" {
				return a.done(p.Name + " is " + p.Mode)
			}
			goal := p.Events // a busy projection may never have zero unread events
			return await(ctx, a, func(ctx context.Context) (string, progress) {
				if err := a.get(ctx, path, &p); err != nil {
					return err.Error(), pending
				}
				read := p.Events - p.Unread
				state := fmt.Sprintf("%s has read %d of %d events", p.Name, read, p.Events)
				if p.Resetting || read < goal {
					return state, pending
				}
				return state, succeeded
			})
		}, a.projectionNames))
	}
	return cmd
}

func skipEventCommand(a *app) *cobra.Command {
	return command("skip NAME ENTITY SEQ", "Pass over the event that a projection fails on", cobra.ExactArgs(3), func(ctx context.Context, args []string) error {
		event := fmt.Sprintf("event %s of %q", args[2], args[1])
		if err := a.confirm(ctx, "skip "+event, "The read model will lack the event until it is rebuilt."); err != nil {
			return err
		}
		form := url.Values{"operation": {"skip"}, "entity": {args[1]}, "seq": {args[2]}}
		if err := a.authorized(ctx, http.MethodPut, "/projections/"+url.PathEscape(args[0]), form, new(adminjson.Projection)); err != nil {
			return err
		}
		return a.done(args[0] + " is past " + event)
	}, a.projectionNames)
}
