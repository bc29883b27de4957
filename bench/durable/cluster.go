package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
)

const hostRole = "host"

// joinCluster starts a node of a cluster whose entities live on the nodes with hostRole.
func joinCluster(db store.Store, roles []string, seeds ...string) *system {
	const quick = 100 * time.Millisecond
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	node := must(troupe.Start(ctx, besideOthers(troupe.Config{
		Name: "cluster", Store: db, Roles: roles, Seeds: seeds, Log: slog.New(slog.DiscardHandler),
		Times: troupe.Times{InitialDelay: quick, Gossip: quick, LeaderActions: quick, JoinRetry: quick},
	})))
	check(node.WhenUp(ctx))
	s := &system{node: node, client: must(counters.Join(node, entity.Sharding{Shards: *shards, Idle: -1, Role: hostRole}))}
	must(emit(ctx, s.client, node.ID().String(), 1)) // the coordinator now knows this node
	return s
}

// host runs a node that hosts entities, until its standard input ends.
func host(db store.Store, seeds []string) {
	fmt.Println(joinCluster(db, []string{hostRole}, seeds...).node.ID().Address)
	must(io.Copy(io.Discard, os.Stdin))
}

// remoteCommands starts two hosts and calls their entities from a third node in this process.
func remoteCommands(db store.Store, schema string, w workload) float64 {
	var seeds []string
	for range 2 {
		args := append([]string{"-url", *databaseURL, "-shards", fmt.Sprint(*shards), "-host", schema}, seeds...)
		cmd := exec.CommandContext(context.Background(), must(os.Executable()), args...)
		cmd.Stderr = os.Stderr
		in, out := must(cmd.StdinPipe()), must(cmd.StdoutPipe())
		check(cmd.Start())
		defer func() { check(in.Close()); check(cmd.Wait()) }()
		seeds = append(seeds, strings.TrimSpace(must(bufio.NewReader(out).ReadString('\n'))))
	}
	s := joinCluster(db, nil, seeds...)
	defer s.node.Kill()
	return s.keyedCommands(w)
}
