// Permits is a node that runs tasks and steps under two limits, and appends their attempts to a file. It is built
// against both the previous release and the working tree. It answers each line of its input, and leaves at the end of that.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/workflow"
)

var (
	database = flag.String("store", "", "an SQLite file")
	effects  = flag.String("effects", "", "the file of attempts")
	rooms    = flag.Bool("rooms", false, "instead of limits, serve sockets")
	dial     = flag.String("dial", "", "instead of starting a node, call the room of the gateway at this URL")

	few  = entity.NewLimit("few", entity.Total(3))
	slow = entity.NewLimit("slow", entity.Rate(10, time.Second))

	quickly = entity.Backoff(10*time.Millisecond, 10*time.Millisecond)
	ping    = entity.NewTask[string, int]("ping", quickly, slow.For(""))
	callers = entity.Stored[int]("caller")
	pinged  = entity.Method(callers, "pinged", func(n *int, _ entity.Ctx, r entity.Result[int]) (entity.None, error) {
		*n += r.Value
		return entity.None{}, nil
	})
	pings     = entity.View(callers, "pings", func(n *int, _ entity.None) (int, error) { return *n, nil })
	startPing = entity.Method(callers, "start", func(_ *int, c entity.Ctx, _ entity.None) (entity.None, error) {
		for range tasks {
			entity.Start(c, ping, "slow", pinged)
		}
		return entity.None{}, nil
	})

	mailing = workflow.New("mailing", func(w workflow.Ctx, _ int) (int, error) {
		sent, err := workflow.Each(w, "mails", make([]int, steps), steps, func(w workflow.Ctx, _ int) (int, error) {
			return workflow.Step(w, "send", func(ctx context.Context) (int, error) { return attempt(ctx, "few") }, quickly, few.For(w.ID()))
		})
		return len(sent), err
	})
)

const tasks, steps = 10, 60

// attempt fails once. Its long error has the logs of runs compacted.
func attempt(ctx context.Context, limit string) (int, error) {
	record(limit, 1)
	time.Sleep(50 * time.Millisecond)
	record(limit, -1)
	if entity.TaskAttempt(ctx) == 1 {
		return 0, errors.New(strings.Repeat("busy ", 60))
	}
	return 1, nil
}

func record(limit string, change int) {
	f := must(os.OpenFile(*effects, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600))
	must(fmt.Fprintln(f, limit, change, os.Getpid(), time.Now().UnixMilli()))
	check(f.Close())
}

func main() {
	flag.Parse()
	slog.SetLogLoggerLevel(slog.LevelWarn)
	ctx, cancel := context.WithTimeout(context.Background(), 90*time.Second)
	defer cancel()
	if *dial != "" {
		callRoom(ctx, *dial)
		return
	}
	db := must(sqlite.Open(ctx, sqlite.Config{Path: *database}))
	node := must(troupe.Start(ctx, troupe.Config{Name: "permits", Store: db}))
	check(node.WhenUp(ctx))
	if *rooms {
		serveRooms(node)
	} else {
		serveLimits(ctx, node)
	}
	check(node.Leave(ctx))
	check(db.Close())
}

func serveLimits(ctx context.Context, node *troupe.Node) {
	sharding := entity.Sharding{Shards: 4, RebalanceEvery: 200 * time.Millisecond}
	check(errors.Join(few.Join(node), slow.Join(node), ping.Join(node, attempt, sharding)))
	client, runs := must(callers.Join(node, sharding)), must(mailing.Join(node, sharding))
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println("done") {
		command, id, _ := strings.Cut(lines.Text(), " ")
		switch command {
		case "pause":
			check(few.PauseAll(ctx, node))
		case "resume":
			check(few.ResumeAll(ctx, node))
		case "start":
			check(runs.Start(ctx, id, 0))
			must(startPing(ctx, client, id, entity.None{}))
		default:
			must(runs.Result(ctx, id))
			for must(pings(ctx, client, id, entity.None{})) < tasks {
				time.Sleep(50 * time.Millisecond)
			}
		}
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
