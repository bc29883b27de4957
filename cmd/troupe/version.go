package main

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/cluster/release"
)

// versionTimeout is short, because the command is also used without a cluster.
const versionTimeout = 5 * time.Second

type versions struct {
	CLI     string         `json:"cli"`
	Members map[string]int `json:"members,omitempty"` // by release
}

func versionCommand(a *app) *cobra.Command {
	return command("version", "Print the release of this command, and count the members by release", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		ctx, cancel := context.WithTimeout(ctx, versionTimeout)
		defer cancel()
		o, err := a.overview(ctx)
		if err != nil {
			a.note("the members' releases are not shown: %v", err)
		}
		v := versions{CLI: release.Current, Members: map[string]int{}}
		for _, n := range o.Nodes {
			v.Members[n.Release]++
		}
		if a.json {
			return a.printJSON(v)
		}
		a.line("troupe %s", v.CLI)
		for _, label := range slices.SortedFunc(maps.Keys(v.Members), release.Compare) {
			a.line("members of %s: %d", label, v.Members[label])
		}
		return nil
	})
}
