//go:build unix

// Command recovery measures how long an entity is unavailable after its host, the oldest of three
// processes, is killed or suspended. All timeouts are the defaults.
package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/bench/internal/figure"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/postgres"
)

var (
	silent = flag.Bool("silent", false, "send SIGSTOP instead of SIGKILL")
	url    = flag.String("url", "", "a PostgreSQL database for the cluster")
	peerOf = flag.String("peer", "", "internal: run as a further process of this cluster")
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// host starts a node. locate asks an entity for the address of its host.
func host(ctx context.Context, cluster string, seeds ...string) (address string, locate func(id string) (string, error)) {
	config, typ := troupe.Config{Name: cluster, NewCluster: cluster, Seeds: seeds, Log: slog.New(slog.DiscardHandler)}, entity.InMemory[int]("echo")
	if *url != "" {
		config.Store = must(postgres.Open(ctx, postgres.Config{URL: *url}))
	}
	ping := entity.Method(typ, "ping", func(n *int, c entity.Ctx, _ entity.None) (string, error) {
		*n++
		return c.Node().Address.String(), nil
	})
	n := must(troupe.Start(ctx, config))
	client := must(typ.Join(n))
	check(n.WhenUp(ctx))
	return n.ID().Address.String(), func(id string) (string, error) { return ping(ctx, client, id, entity.None{}) }
}

func peer(ctx context.Context, cluster string, seeds ...string) (address string, cmd *exec.Cmd) {
	cmd = exec.CommandContext(ctx, must(os.Executable()), append([]string{"-peer", cluster, "-url", *url}, seeds...)...)
	cmd.Stderr = os.Stderr
	must(cmd.StdinPipe())
	out := must(cmd.StdoutPipe())
	check(cmd.Start())
	return strings.TrimSpace(must(bufio.NewReader(out).ReadString('\n'))), cmd
}

func main() {
	flag.Parse()
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	if *peerOf != "" {
		address, _ := host(ctx, *peerOf, flag.Args()...)
		fmt.Println(address)
		must(io.Copy(io.Discard, os.Stdin)) // ends with the first process
		return
	}
	cluster := fmt.Sprint("recovery-", time.Now().UnixNano())
	victim, oldest := peer(ctx, cluster)
	defer func() { _ = oldest.Process.Kill() }()
	peer(ctx, cluster, victim)
	_, locate := host(ctx, cluster, victim)
	id := "e"
	for must(locate(id)) != victim {
		id += "e"
	}
	measure(ctx, oldest.Process, func() (bool, error) {
		at, err := locate(id)
		return at != victim, err
	})
}

// measure sends ten calls a second, and signals the host after five seconds.
func measure(ctx context.Context, victim *os.Process, call func() (moved bool, err error)) {
	var unanswered atomic.Int64
	var recovered atomic.Pointer[time.Time]
	var failed time.Time
	for sent := 0; recovered.Load() == nil; sent++ {
		if check(ctx.Err()); sent == 50 {
			failed = time.Now()
			check(victim.Signal(map[bool]os.Signal{true: syscall.SIGSTOP, false: syscall.SIGKILL}[*silent]))
		}
		unanswered.Add(1)
		go func() {
			if moved, err := call(); err == nil {
				if unanswered.Add(-1); moved {
					recovered.CompareAndSwap(nil, new(time.Now()))
				}
			}
		}()
		time.Sleep(100 * time.Millisecond)
	}
	if failed.IsZero() {
		panic("the entity moved before the fault")
	}
	time.Sleep(time.Second)
	fmt.Printf("recovered after %.1f s; %d calls lost\n", recovered.Load().Sub(failed).Seconds(), unanswered.Load())
	figure.Print(map[bool]string{true: "silent", false: "killed"}[*silent], figure.Values{"seconds": recovered.Load().Sub(failed).Seconds()})
}
