package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/troupe-go/troupe"
)

// serveAsSeed founds a cluster and prints its address. For each line of input it prints what it
// knows of the members, and its drops. It leaves at the end of the input.
func serveAsSeed(ctx context.Context) {
	const quick = 100 * time.Millisecond
	node := must(troupe.Start(ctx, troupe.Config{
		Name: "rollback", Roles: []string{"old"}, AppVersion: "1.0.0",
		Times: troupe.Times{InitialDelay: quick, Gossip: quick, LeaderActions: quick},
	}))
	check(node.WhenUp(ctx))
	fmt.Println(node.ID().Address)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var members []string
		for _, m := range node.View().Members {
			members = append(members, fmt.Sprint(m.AppVersion, " ", m.Roles, " ", m.Status))
		}
		slices.Sort(members)
		fmt.Println(members, node.Drops(), node.Why().Waits)
	}
	check(node.Leave(ctx))
}
