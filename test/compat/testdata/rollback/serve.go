package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

const (
	tallies       = 8
	wearMessages  = 1000
	leftByCommand = 10
)

var (
	tallyType = entity.Stored[int]("tally")
	tally     = entity.Method(tallyType, "add", func(n *int, _ entity.Ctx, by int) (int, error) { *n += by; return *n, nil })

	// With the default of ten attempts, its messages would become dead letters within a minute.
	heldType = entity.Stored[int]("held", entity.Attempts(1000))
	hold     = entity.Method(heldType, "hold", func(n *int, _ entity.Ctx, _ int) (int, error) {
		if len(recorded("release")) == 0 {
			return 0, entity.ErrTemporary
		}
		*n++
		return *n, nil
	})
	arm = entity.Method(heldType, "arm", func(n *int, c entity.Ctx, _ int) (int, error) {
		*n++
		hold.Remind(c, "soon", deliver.After(70*time.Second), 0) // far enough ahead for the index of timers
		hold.Remind(c, "later", deliver.After(decades), 0)
		return *n, nil
	})
	readHeld = entity.View(heldType, "read", func(n *int, _ int) (int, error) { return *n, nil })

	waiter = newWorkflow("waiter", func(w workflow.Ctx, _ int) (string, error) { return word.Wait(w, "word", entity.Forever) })
)

// A server is a node that follows the commands of a test.
type server struct {
	node          *troupe.Node
	tallies, held *entity.Client[int]
	runs          *workflow.Runs[int, string]
}

// serveCommands answers each line of its input with one line. It leaves at the end of the input.
func serveCommands() {
	node := must(troupe.Start(context.Background(), troupe.Config{Name: "served", Store: must(open(context.Background()))}))
	s := server{node, must(tallyType.Join(node, sharding)), must(heldType.Join(node, sharding)), must(waiter.Join(node, sharding))}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
		check(node.WhenUp(ctx))
		name, argument, _ := strings.Cut(lines.Text(), " ")
		command := map[string]func(context.Context, string) any{"leave": s.leave, "wear": s.wear, "list": s.list, "finish": s.finish, "count": s.count}
		fmt.Println(command[name](ctx, argument))
		cancel()
	}
	check(node.Leave(context.Background()))
}

// leave stores messages that stay pending, reminders and waiting runs.
func (s server) leave(ctx context.Context, prefix string) any {
	for i := range leftByCommand {
		id := fmt.Sprint(prefix, i)
		must(arm(entity.WithKey(ctx, "arm"), s.held, id, 0))
		check(hold.SendDurable(ctx, s.held, id, 0))
		check(s.runs.Start(ctx, id, 0))
	}
	return "ok"
}

// wear sends enough messages for the lanes of their index to be replaced.
func (s server) wear(ctx context.Context, _ string) any {
	var all sync.WaitGroup
	for i := range 5 * tallies {
		all.Go(func() {
			for range wearMessages / 5 / tallies {
				check(tally.SendDurable(ctx, s.tallies, fmt.Sprint(i%tallies), 1))
			}
		})
	}
	all.Wait()
	return "ok"
}

// list reads only the indexes, and activates nothing.
func (s server) list(ctx context.Context, _ string) any {
	page, err := s.node.Store().(driver.Inbox).Pending(ctx, s.node.Name(), driver.Position{}, time.Now().Add(decades+time.Hour).UnixMicro(), 5000)
	if err != nil {
		return err
	}
	byKind := map[bool]int{}
	for _, m := range page {
		if m.Type == "held" {
			byKind[m.Due == 0]++
		}
	}
	dead, err := s.node.Store().(driver.Inbox).DeadLetters(ctx, s.node.Name(), 0, 1000)
	if err != nil {
		return err
	}
	return fmt.Sprintf("%d messages, %d reminders, %d runs, %d entities, %d tallies, %d dead letters",
		byKind[true], byKind[false], len(s.waiting(ctx)), len(idsOf(ctx, s.held)), len(idsOf(ctx, s.tallies)), len(dead))
}

func (s server) waiting(ctx context.Context) (ids []string) {
	for e, err := range s.runs.List(ctx, workflow.Waiting, 0) {
		ids = append(ids, must(e, err).ID)
	}
	return ids
}

func idsOf(ctx context.Context, c *entity.Client[int]) (ids []string) {
	for id, err := range c.IDs(ctx, "") {
		ids = append(ids, must(id, err))
	}
	return ids
}

// finish ends the listed runs, and lets the messages succeed.
func (s server) finish(ctx context.Context, _ string) any {
	record("release", "")
	for _, id := range s.waiting(ctx) {
		check(word.Send(ctx, s.runs, id, id))
		equal("result", must(s.runs.Result(ctx, id)), id)
	}
	return "ok"
}

// count returns the sums of the entities' states.
func (s server) count(ctx context.Context, _ string) any {
	var worn, held int
	for i := range tallies {
		worn += must(tally(ctx, s.tallies, fmt.Sprint(i), 0))
	}
	for _, id := range idsOf(ctx, s.held) {
		held += must(readHeld(ctx, s.held, id, 0))
	}
	return fmt.Sprint(worn, " and ", held)
}
