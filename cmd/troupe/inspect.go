package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/manage"
)

func addresses(o manage.Overview) (all []string) {
	for _, n := range o.Nodes {
		all = append(all, n.Address)
	}
	return all
}

func types(o manage.Overview) (all []string) {
	for _, n := range o.Nodes {
		for _, t := range n.Types {
			all = append(all, t.Name)
		}
	}
	sorting.Ascending(all)
	return slices.Compact(all)
}

func totals(types ...manage.TypeOverview) (shards, entities int) {
	for _, t := range types {
		for _, s := range t.Shards {
			shards, entities = shards+1, entities+s.NumEntities
		}
	}
	return shards, entities
}

func shardsKnown(n manage.NodeOverview) bool { return n.Error == "" || len(n.Types) > 0 }

type placedShard struct {
	Type     string `json:"type"`
	Shard    string `json:"shard"`
	Node     string `json:"node"`
	Entities int    `json:"entities"`
}

func placements(nodes ...manage.NodeOverview) (all []placedShard) {
	for _, n := range nodes {
		for _, t := range n.Types {
			for _, s := range t.Shards {
				all = append(all, placedShard{t.Name, s.ShardID, n.Address, s.NumEntities})
			}
		}
	}
	return all
}

func membersCommand(a *app) *cobra.Command {
	return command("members", "List the members, their reachability, load, release and version", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		o, err := a.wholeOverview(ctx)
		if err != nil {
			return err
		}
		type row struct {
			manage.NodeOverview
			Version string `json:"version,omitempty"` // of the application
		}
		var rows []row
		for _, n := range o.Nodes {
			rows = append(rows, row{n, o.Versions[n.Address]})
		}
		return table(&a.terminal, rows, "NODE STATUS REACHABLE SHARDS ENTITIES ROLES RELEASE NOTES", func(r row) []any {
			n := r.NodeOverview
			var notes []string
			if n.Leader {
				notes = append(notes, "leader")
			}
			if n.Drained && len(placements(n)) > 0 {
				notes = append(notes, "draining")
			} else if n.Drained {
				notes = append(notes, "drained")
			}
			if n.Error != "" {
				notes = append(notes, "no report: "+n.Error)
			}
			if r.Version != "" {
				notes = append(notes, "version "+r.Version)
			}
			if seconds, known := o.UptimeSeconds[n.Address]; known {
				notes = append(notes, "uptime "+(time.Duration(seconds)*time.Second).String())
			}
			var shards, entities any = "?", "?"
			if shardsKnown(n) {
				shards, entities = totals(n.Types...)
			}
			return []any{n.Address, n.Status, n.Reachable, shards, entities, strings.Join(n.Roles, ","), n.Release, strings.Join(notes, ", ")}
		})
	})
}

func shardsCommand(a *app) *cobra.Command {
	type count struct {
		Type     string `json:"type"`
		Node     string `json:"node"`
		Shards   int    `json:"shards"`
		Entities int    `json:"entities"`
	}
	return command("shards [TYPE]", "Count shards by node, or list those of a type", cobra.MaximumNArgs(1), func(ctx context.Context, args []string) error {
		o, err := a.overview(ctx)
		if err != nil {
			return err
		}
		var counts []count
		for _, n := range o.Nodes {
			if !shardsKnown(n) {
				a.note("%s is not included: %s", n.Address, n.Error)
			}
			for _, t := range n.Types {
				shards, entities := totals(t)
				counts = append(counts, count{t.Name, n.Address, shards, entities})
			}
		}
		if len(args) == 0 {
			sorting.Stable(counts, func(x, y count) int { return strings.Compare(x.Type, y.Type) })
			return table(&a.terminal, counts, "TYPE NODE SHARDS ENTITIES", func(c count) []any { return []any{c.Type, c.Node, c.Shards, c.Entities} })
		}
		if !slices.Contains(types(o), args[0]) {
			return fmt.Errorf("unknown type %q: the cluster has %q", args[0], types(o))
		}
		rows := slices.DeleteFunc(placements(o.Nodes...), func(s placedShard) bool { return s.Type != args[0] })
		return table(&a.terminal, rows, "SHARD NODE ENTITIES", func(s placedShard) []any { return []any{s.Shard, s.Node, s.Entities} })
	}, a.typeNames)
}
