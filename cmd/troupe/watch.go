package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/manage"
)

func watchCommand(a *app) *cobra.Command {
	return command("watch", "Follow membership changes, decisions, shard moves and problems", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		w, connected := watcher{homes: map[[2]string]string{}}, false
		for first := true; ; first = false {
			o, err := a.overview(ctx)
			switch {
			case ctx.Err() != nil:
				return nil
			case err != nil && first:
				return err
			case err != nil && connected:
				a.note("%v; retrying", err)
			case err == nil:
				if !connected {
					a.note("watching %s through %s", o.Cluster, o.Self)
				}
				for _, e := range w.changes(o) {
					if err := a.result(e, entryText(e)); err != nil {
						return err
					}
				}
			}
			connected = err == nil
			wake.Sleep(ctx, time.Second)
		}
	})
}

func entryText(e adminjson.TimelineEntry) string {
	return e.At.Local().Format(time.TimeOnly+" MST") + "  " + e.Text
}

// A watcher turns successive overviews into events.
type watcher struct {
	seen     map[string]bool
	problems int
	homes    map[[2]string]string // type and shard to the last known node
}

func (w *watcher) changes(o manage.Overview) (news []adminjson.TimelineEntry) {
	seen := map[string]bool{}
	once := func(key string, e adminjson.TimelineEntry) {
		if seen[key] = true; !w.seen[key] {
			news = append(news, e)
		}
	}
	for _, e := range o.Timeline {
		once(e.At.String()+e.Text, e)
	}
	for _, p := range o.Problems { // not keyed by Why, which may contain a running duration
		title := p.What + " on " + strings.Join(p.Nodes, ", ")
		once(title+p.Since, adminjson.TimelineEntry{At: o.At, Text: title + ": " + oneLine(p.Why), Warning: true})
	}
	if w.problems > 0 && len(o.Problems) == 0 {
		news = append(news, adminjson.TimelineEntry{At: o.At, Text: "all problems have cleared"})
	}
	homes, shards := map[[2]string]int{}, placements(o.Nodes...)
	for _, s := range shards {
		homes[[2]string{s.Type, s.Shard}]++
	}
	for _, s := range shards {
		key := [2]string{s.Type, s.Shard}
		if homes[key] > 1 { // it moved between two nodes' reports
			continue
		}
		if from := w.homes[key]; from != "" && from != s.Node {
			news = append(news, adminjson.TimelineEntry{At: o.At, Text: fmt.Sprintf("shard %s of %s moved from %s to %s", s.Shard, s.Type, from, s.Node)})
		}
		w.homes[key] = s.Node
	}
	w.seen, w.problems = seen, len(o.Problems)
	return news
}
