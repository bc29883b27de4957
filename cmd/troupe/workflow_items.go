package main

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/workflow"
)

const skipWarning = "A skipped item is dropped, and cannot be retried later."

type listedSweep struct {
	workflow.SweepInfo
	Items []listedItem `json:"items,omitempty"`
	Next  int          `json:"next,omitempty"`
}

type listedItem struct {
	workflow.FailedItem
	Excerpt *adminjson.Excerpt `json:"value,omitempty"`
}

func (i listedItem) cells() []any {
	state := "failing"
	if i.GaveUp {
		state = "failed"
	}
	return []any{i.Number, state, i.Attempts, localTime(i.Due), fmt.Sprintf("%.60s", excerptText(i.Excerpt)), oneLine(i.Error)}
}

func itemsPath(name, id string) string {
	return "/workflows/" + url.PathEscape(name) + "/items?id=" + url.QueryEscape(id)
}

func itemsCommand(a *app) *cobra.Command {
	var after, limit int
	cmd := command("items NAME ID [SWEEP]", "Count the items of a run's sweeps, or list the failures of one", cobra.RangeArgs(2, 3), func(ctx context.Context, args []string) error {
		var doc struct{ Sweeps []listedSweep }
		sweep := strings.Join(args[2:], "")
		path := fmt.Sprintf("%s&sweep=%s&after=%d&limit=%d", itemsPath(args[0], args[1]), url.QueryEscape(sweep), after, limit)
		if err := a.authorized(ctx, http.MethodGet, path, nil, &doc); err != nil {
			return err
		}
		if sweep == "" {
			return table(&a.terminal, doc.Sweeps, "SWEEP TAKEN SUCCEEDED FAILING FAILED SKIPPED", func(s listedSweep) []any {
				return []any{s.Name, s.Taken, s.Succeeded, s.Failing, s.Failed, s.Skipped}
			})
		}
		i := slices.IndexFunc(doc.Sweeps, func(s listedSweep) bool { return s.Name == sweep })
		if i < 0 {
			return fmt.Errorf("the run has stored no failures of a sweep %q", sweep)
		}
		if next := doc.Sweeps[i].Next; next > 0 {
			a.note("there are more: continue with --after %d", next)
		}
		return table(&a.terminal, doc.Sweeps[i].Items, "ITEM STATE ATTEMPTS RETRY VALUE ERROR", listedItem.cells)
	}, a.workflowNames)
	cmd.Flags().IntVar(&after, "after", 0, "continue a list after this `item`")
	cmd.Flags().IntVar(&limit, "limit", 100, "the most items, up to 1000")
	return cmd
}

func changeItemsCommand(a *app, operation, warning string) *cobra.Command {
	verb := strings.ToLower(operation)
	return command(verb+"-items NAME ID SWEEP all|ITEM...", operation+" failed items of a sweep", cobra.MinimumNArgs(4), func(ctx context.Context, args []string) error {
		items := strings.Join(args[3:], ",")
		if err := a.confirm(ctx, fmt.Sprintf("%s failures of %q (%.80s)", verb, args[2], items), warning); err != nil {
			return err
		}
		form := url.Values{"operation": {operation}, "sweep": {args[2]}, "items": {items}}
		return printAnswer(ctx, a, http.MethodPut, itemsPath(args[0], args[1]), form)
	}, a.workflowNames)
}
