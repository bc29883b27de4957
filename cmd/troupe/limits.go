package main

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/entities/limit"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
)

func limitsCommand(a *app) *cobra.Command {
	cmd := command("limits", "List the limits, and how many hold and await their permits", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		o, err := a.overview(ctx)
		if err != nil {
			return err
		}
		for _, n := range o.Nodes {
			if n.Error != "" {
				a.note("%s is not included: %s", n.Address, n.Error)
			}
		}
		return table(&a.terminal, o.Limits, "LIMIT HELD WAITING NUMBERS", func(l adminjson.LimitOverview) []any {
			return []any{l.Name, l.Held, l.Waiting, numbersOf(l)}
		})
	})
	set := changeLimitCommand(a, "set", "Change some numbers of a limit or a key, and keep the others")
	for _, f := range limitFlags {
		set.Flags().String(f.name, "", f.usage)
	}
	cmd.AddCommand(showLimitCommand(a), set,
		changeLimitCommand(a, "reset", "Drop the numbers that were set for a limit or a key"),
		changeLimitCommand(a, "pause", "Stop the grants of a limit or a key; running attempts go on"),
		changeLimitCommand(a, "resume", "End the pause of a limit or a key"))
	return cmd
}

func numbersOf(l adminjson.LimitOverview) string {
	numbers := strings.Join(l.Numbers, " or ")
	if l.Overrides != "" {
		numbers += " [" + oneLine(l.Overrides) + "]"
	}
	return numbers
}

var limitFlags = []struct{ name, field, usage string }{
	{"per-key", "perKey", "`number` of attempts at once for each key"},
	{"key-rate", "keyRate", "`rate` of attempts for each key, such as 60/m"},
	{"total", "total", "`number` of attempts at once over all keys"},
	{"rate", "rate", "`rate` of attempts over all keys, such as 10/s or 5/30s"},
	{"burst", "burst", "`number` of attempts that may begin ahead of --rate"},
}

func changeLimitCommand(a *app, operation, short string) (cmd *cobra.Command) {
	var keys []string
	cmd = command(operation+" NAME", short, cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		query, form := url.Values{"name": args, "key": keys}, url.Values{"operation": {operation}}
		for _, f := range limitFlags {
			if cmd.Flags().Changed(f.name) {
				form.Set(f.field, cmd.Flag(f.name).Value.String())
			}
		}
		err := printAnswer(ctx, a, http.MethodPut, "/limits?"+query.Encode(), form)
		if statusOf(err) == http.StatusBadRequest {
			return exitError{err, exitUsage}
		}
		return err
	}, a.limitNames)
	cmd.Flags().StringArrayVar(&keys, "key", nil, "change only this `key`")
	return cmd
}

func showLimitCommand(a *app) *cobra.Command {
	return command("show NAME", "Show a limit's numbers, pauses and changed keys", cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		var s limit.Status
		if err := a.get(ctx, "/limits?name="+url.QueryEscape(args[0]), &s); err != nil {
			return err
		}
		if a.json {
			return a.printJSON(s)
		}
		a.line("Declared: %s", s.Declared)
		rows := append([]limit.KeyStatus{{Key: "(all)", Numbers: s.Numbers, Paused: s.Paused}}, s.Keys...)
		return table(&a.terminal, rows, "KEY PAUSED NUMBERS", func(k limit.KeyStatus) []any {
			if k.Paused.IsZero() {
				return []any{k.Key, "no", k.Numbers}
			}
			return []any{k.Key, time.Since(k.Paused).Round(time.Second), k.Numbers}
		})
	}, a.limitNames)
}

func (a *app) limitNames(ctx context.Context) (names []string) {
	o, _ := a.overview(ctx)
	for _, l := range o.Limits {
		names = append(names, l.Name)
	}
	return names
}
