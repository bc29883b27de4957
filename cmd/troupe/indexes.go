package main

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/entities/index"
)

func indexesCommand(a *app) *cobra.Command {
	cmd := command("indexes", "List the indexes, with the progress of their builds", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		var all index.Listing
		if err := a.get(ctx, "/indexes", &all); err != nil {
			return err
		}
		err := table(&a.terminal, all.Indexes, "TYPE NAME UNIQUE STATE PROGRESS", func(s index.Status) []any {
			return []any{s.Type, s.Name, s.Unique, s.State, oneLine(s.Progress)}
		})
		if a.json {
			return err
		}
		for _, s := range all.Indexes {
			for _, failure := range s.Failures {
				a.line("%s %s: %s", s.Type, s.Name, failure)
			}
		}
		return err
	})
	cmd.AddCommand(findCommand(a), rebuildIndexCommand(a), dropIndexCommand(a))
	return cmd
}

func indexQuery(args []string) url.Values { return url.Values{"type": {args[0]}, "name": {args[1]}} }

func findCommand(a *app) *cobra.Command {
	var from, to, after string
	var reverse bool
	var limit int
	cmd := command("find TYPE NAME [PART...]", "List the entries whose keys begin with these parts", cobra.MinimumNArgs(2), func(ctx context.Context, args []string) error {
		query := url.Values{
			"type": {args[0]}, "name": {args[1]}, "prefix": args[2:], "from": {from}, "to": {to}, "after": {after},
			"reverse": {strconv.FormatBool(reverse)}, "limit": {strconv.Itoa(limit)},
		}
		var page index.Matches
		err := a.authorized(ctx, http.MethodGet, "/indexes/entries?"+query.Encode(), nil, &page)
		if err != nil {
			return err
		}
		if a.json {
			return a.printJSON(page)
		}
		err = table(&a.terminal, page.Entries, "KEY ID VALUE", func(m index.Match) []any { return []any{m.Key, m.ID, m.Value} })
		if page.Next != "" {
			a.note("For more, add --after=%s", page.Next)
		}
		return err
	}, a.typeNames)
	cmd.Flags().StringVar(&from, "from", "", "lowest `value` of the next part")
	cmd.Flags().StringVar(&to, "to", "", "`value` of the next part before which the list ends")
	cmd.Flags().StringVar(&after, "after", "", "`cursor` of the previous page")
	cmd.Flags().BoolVar(&reverse, "reverse", false, "list the highest key first")
	cmd.Flags().IntVar(&limit, "limit", 100, "entries in the page, at most 1000")
	return cmd
}

func rebuildIndexCommand(a *app) *cobra.Command {
	return command("rebuild TYPE NAME", "Compute an index again from all entities", cobra.ExactArgs(2), func(ctx context.Context, args []string) error {
		err := a.confirm(ctx, fmt.Sprintf("rebuild index %.100q of %s", args[1], args[0]), "That loads every entity of the type.")
		if err != nil {
			return err
		}
		return printAnswer(ctx, a, http.MethodPut, "/indexes?"+indexQuery(args).Encode(), nil)
	}, a.typeNames)
}

func dropIndexCommand(a *app) *cobra.Command {
	return command("drop TYPE NAME", "Delete an index that no member declares", cobra.ExactArgs(2), func(ctx context.Context, args []string) error {
		err := a.confirm(ctx, fmt.Sprintf("drop index %.100q of %s", args[1], args[0]), "Its entries are deleted.")
		var progress index.Dropped
		for err == nil && !progress.Done {
			err = a.authorized(ctx, http.MethodDelete, "/indexes?"+indexQuery(args).Encode(), nil, &progress)
		}
		if err != nil {
			return err
		}
		return a.done("The index is dropped")
	}, a.typeNames)
}
