package main

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/manage"
)

// addSearchFlags adds the filters that only GET /workflows/{name}/runs has. The node refuses an empty value.
func addSearchFlags(cmd *cobra.Command, query url.Values) {
	for name, usage := range map[string]string{
		"error": "only runs whose error contains this `text`",
		"cause": "only runs with exactly this `cause`, as the dashboard groups them",
		"step":  "only runs whose error is that of this `step`, or with - of none",
		"since": "only runs that got their status at or after this `time` (RFC 3339, or an age such as 90m)",
		"until": "only runs that got their status before this `time`",
	} {
		cmd.Flags().Func(name, usage, func(value string) error { query.Add(name, value); return nil })
	}
}

// searchRuns passes the matching runs to visit, newest first, until that returns false.
func searchRuns(ctx context.Context, a *app, f runFilter, search url.Values, pageSize int, visit func(console.FoundRun) bool) error {
	query := url.Values{"status": {string(f.status)}, "prefix": {f.prefix}, "limit": {fmt.Sprint(min(pageSize, manage.MaxRunCount))}}
	maps.DeleteFunc(query, func(_ string, values []string) bool { return values[0] == "" })
	maps.Copy(query, search)
	for {
		var page console.RunPage
		err := a.authorized(ctx, http.MethodGet, "/workflows/"+url.PathEscape(f.name)+"/runs?"+query.Encode(), nil, &page)
		for _, r := range page.Runs {
			more := visit(r)
			if !more {
				return nil
			}
		}
		if err != nil || page.Next == 0 {
			return err
		}
		query.Set("after", fmt.Sprint(page.Next))
	}
}

func findRunsCommand(a *app) *cobra.Command {
	var f runFilter
	var limit int
	search := url.Values{}
	cmd := command("find NAME", "List a workflow's runs with their errors, newest first", cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		var runs []console.FoundRun
		f.name = args[0]
		err := searchRuns(ctx, a, f, search, limit, func(r console.FoundRun) bool {
			runs = append(runs, r)
			return len(runs) < limit
		})
		if err != nil {
			return err
		}
		if len(runs) == limit {
			a.note("there may be more: raise --limit, or pass --until")
		}
		return table(&a.terminal, runs, "ID STATUS SINCE ERROR", func(r console.FoundRun) []any {
			return []any{r.ID, r.Status, localTime(r.Since), oneLine(r.Error)}
		})
	}, a.workflowNames)
	cmd.Flags().StringVar((*string)(&f.status), "status", "", fmt.Sprintf("only this `status` of %v", listedStatuses))
	cmd.Flags().StringVar(&f.prefix, "prefix", "", "only runs whose ID begins with this `text`")
	cmd.Flags().IntVar(&limit, "limit", 100, "list at most this many")
	addSearchFlags(cmd, search)
	return cmd
}
