package main

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/manage"
)

// recent is how long "why" shows a warning. It matches the alert TroupeMemberUnreachable.
const recent = 5 * time.Minute

func whyCommand(a *app) *cobra.Command {
	check := func(_ *cobra.Command, args []string) error {
		if len(args) != 0 && len(args) != 2 {
			return errors.New("give both a type and an ID, or neither")
		}
		return nil
	}
	return command("why [TYPE ID]", "Explain what the cluster, or one entity, is waiting for", check, func(ctx context.Context, args []string) error {
		if len(args) == 2 {
			return explainEntity(ctx, a, args[0], args[1])
		}
		return explainCluster(ctx, a)
	}, a.typeNames)
}

func explainCluster(ctx context.Context, a *app) error {
	o, err := a.wholeOverview(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(o.Problems, func(p manage.Problem) bool { return strings.HasSuffix(p.Why, console.NeedsToken) }) {
		var unlocked wholeOverview
		if err := a.authorized(ctx, http.MethodGet, "/cluster/overview", nil, &unlocked); err == nil { // the token is optional
			o = unlocked
		}
	}
	warnings, unchecked := []adminjson.TimelineEntry{}, []string{}
	for _, e := range o.Timeline {
		if e.Warning && o.At.Sub(e.At) < recent {
			warnings = append(warnings, e)
		}
	}
	for _, n := range o.Nodes {
		if n.Error != "" {
			unchecked = append(unchecked, n.Address)
			a.note("%s was not checked: %s", n.Address, n.Error)
		}
	}
	if len(o.Problems) > 0 {
		err = fail(exitProblem, "problems found: %d", len(o.Problems))
	}
	if a.json {
		doc := map[string]any{"problems": append([]manage.Problem{}, o.Problems...), "recent": warnings, "unchecked": unchecked}
		if len(o.Lost) > 0 {
			doc["lost"] = o.Lost
		}
		return cmp.Or(a.printJSON(doc), err)
	}
	if len(o.Problems) == 0 {
		a.line("No current problems; %d of %d members reported.", len(o.Nodes)-len(unchecked), len(o.Nodes))
	}
	for _, p := range o.Problems {
		printWait(&a.terminal, p.Wait)
		a.line("  reported by: %s", strings.Join(p.Nodes, ", "))
	}
	printNotices(a, o)
	if len(warnings) > 0 {
		a.line("In the last %.0f minutes:", recent.Minutes())
	}
	for _, e := range warnings {
		a.line("  %s", entryText(e))
	}
	return err
}

// printNotices prints what is worth knowing, and does not change the exit status.
func printNotices(a *app, o wholeOverview) {
	for _, w := range o.Lost {
		printWait(&a.terminal, w)
	}
	for _, l := range o.Limits {
		if l.Waiting > 0 {
			a.line("Limit %q has %s: %d hold a permit and %d wait.", l.Name, numbersOf(l), l.Held, l.Waiting)
		}
	}
	for _, k := range o.BusyKeys {
		a.line("Key %s of limit %q has %d waiting.", k.Key, k.Limit, k.Waiting)
	}
}

func explainEntity(ctx context.Context, a *app, typ, id string) (err error) {
	var why adminjson.EntityWhy[manage.Wait]
	if err := a.get(ctx, "/why?"+url.Values{"type": {typ}, "id": {id}}.Encode(), &why); err != nil {
		return err
	}
	for _, account := range why.Accounts {
		if slices.ContainsFunc(account.Waits, isProblem) || account.Error != "" {
			err = fail(exitProblem, "%s", cmp.Or(account.Error, "the entity is waiting"))
		}
	}
	if why.Problem != "" {
		err = fail(exitProblem, "%s", why.Problem)
	}
	if a.json {
		return cmp.Or(a.printJSON(why), err)
	}
	a.line("%s %s%s", why.Type, printable.Quote(why.ID), placeOf(why))
	if why.Inventory != "" {
		a.line("It has %s", why.Inventory)
	}
	for _, account := range why.Accounts {
		a.line("%s (%s): %s", hostPort(account.Node), account.Part, cmp.Or(account.Error, account.State))
		for _, w := range account.Waits {
			printWait(&a.terminal, w)
		}
	}
	return err
}

// placeOf returns the text that follows the name of an entity.
func placeOf(why adminjson.EntityWhy[manage.Wait]) string {
	if text := cmp.Or(why.Problem, why.Summary); text != "" {
		return ": " + text
	}
	place := " is in shard " + why.Shard
	if why.Home != "" {
		place += " on " + hostPort(why.Home)
	} else if !why.Idle {
		place += ", which no node reports"
	}
	if why.Idle {
		place += ": idle, starts on its next message"
	}
	return place
}

// isProblem is false for the ordinary waits of a workflow's run.
func isProblem(w manage.Wait) bool {
	return w.What != string(listing.WaitPending) && w.What != string(entity.WaitRunning) && w.What != string(entity.WaitLimit)
}

func printWait(t *terminal, w manage.Wait) {
	t.line("%s: %s", w.What, oneLine(w.Why))
	if since, err := time.Parse(time.RFC3339, w.Since); err == nil {
		t.line("  since: %s", localTime(since))
	}
	if w.About.Held > 0 {
		t.line("  holds up: %d", w.About.Held)
	}
	for _, on := range w.On {
		t.line("  waiting for %s: %s", hostPort(on.Node), oneLine(on.Why))
	}
	if w.Act != "" {
		t.line("  action: %s", w.Act)
	}
}

func hostPort(uri string) string { return uri[strings.LastIndex(uri, "@")+1:] }
