//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

// A crashLoop is a cluster whose nodes die when they handle the text "poison", and are then restarted.
type crashLoop struct {
	*app
	crashed            chan troupe.ID
	connections        sync.Map // node index to *storetest.Faulty, which a crash cuts off
	task               *entity.Task[int, int]
	answered, poisoned entity.Op[notes, entity.Result[int], int]
}

func startCrashLoop(a *app, nodes int) *crashLoop {
	l := &crashLoop{app: a, crashed: make(chan troupe.ID)}
	a.on = l.handle
	l.task = entity.NewTask[int, int]("task")
	l.answered = entity.Method(a.typ, "answered", func(n *notes, _ entity.Ctx, r entity.Result[int]) (int, error) {
		n.Lines = append(n.Lines, fmt.Sprint("failed: ", r.Err != nil))
		return 0, nil
	})
	l.poisoned = entity.Method(a.typ, "poisoned", func(_ *notes, c entity.Ctx, _ entity.Result[int]) (int, error) {
		return 0, l.handle(c, "poison")
	})
	join := func(n *troupe.Node) (*entity.Client[notes], error) {
		if err := l.task.Join(n, func(context.Context, int) (int, error) { return 0, nil }, a.sharding); err != nil {
			return nil, err
		}
		return a.typ.Join(n, a.sharding)
	}
	a.Cluster = troupetest.New(a.t, nodes, join, func(i int, c *troupe.Config) {
		c.Store = storetest.NewFaulty(a.db)
		l.connections.Store(i, c.Store)
	})
	time.Sleep(5 * time.Second)
	return l
}

func (l *crashLoop) handle(c entity.Ctx, text string) error {
	switch text {
	case "remind":
		l.add.Remind(c, "r", deliver.After(time.Second), "poison")
	case "repeat":
		l.add.Remind(c, "r", deliver.Every(time.Second), "poison")
	case "request":
		entity.Request(c, l.add, "a", "poison", l.answered)
	case "answer":
		entity.Request(c, l.add, "b", "harmless", l.poisoned)
	case "harmless task":
		entity.Start(c, l.task, 0, l.answered)
	case "task":
		entity.Start(c, l.task, 0, l.poisoned)
	case "forward":
		return l.add.Send(c, l.typ.On(c), "a", "poison")
	case "poison":
		db, _ := l.connections.Load(l.Index(c.Node()))
		db.(*storetest.Faulty).Set(storetest.LoseRequest)
		l.crashed <- c.Node()
		<-c.Done()
	}
	return c.Err()
}

// count restarts each crashed node after a delay, until there has been no crash for two minutes.
func (l *crashLoop) count(delay time.Duration) (crashes int) {
	var restarts sync.WaitGroup // A join can last until after the next crash.
	defer restarts.Wait()
	for crashes < 20 {
		select {
		case id := <-l.crashed:
			crashes++
			i := l.Index(id)
			l.Kill(i)
			restarts.Go(func() {
				time.Sleep(delay)
				if err := l.Restart(i); err != nil && !errors.Is(err, troupe.ErrKilled) {
					l.t.Error(err)
				}
			})
		case <-time.After(2 * time.Minute):
			return crashes
		}
	}
	return crashes
}

// countHung leaves the crashed nodes in the cluster, until there has been no crash for half a minute.
func (l *crashLoop) countHung() (crashes int) {
	for {
		select {
		case id := <-l.crashed:
			l.t.Log(time.Now(), "crash of node", l.Index(id))
			crashes++
		case <-time.After(30 * time.Second):
			return crashes
		}
	}
}

func (l *crashLoop) reconnect() {
	for _, db := range l.connections.Range {
		db.(*storetest.Faulty).Set(storetest.None)
	}
}

// A fast failover moves the message to the next node within half a second of each crash.
func TestCrashesOfAPoisonMessageAreBounded(t *testing.T) {
	sources := map[string]func(*crashLoop){
		"message":  func(l *crashLoop) { l.send("a", "poison") },
		"outbox":   func(l *crashLoop) { l.send("b", "forward") },
		"reminder": func(l *crashLoop) { l.send("a", "remind") },
		"repeated": func(l *crashLoop) { l.send("a", "repeat") },
		"request":  func(l *crashLoop) { l.send("b", "request") },
		"answer":   func(l *crashLoop) { l.send("a", "answer") },
		"task result": func(l *crashLoop) {
			l.send("a", "harmless task") // later tasks run on their caller's node
			time.Sleep(5 * time.Second)
			l.send("a", "task")
		},
	}
	cases := []struct{ nodes, attempts, crashes int }{{1, 3, 6}, {3, 1, 5}, {3, 2, 5}, {3, 3, 6}, {5, 10, 6}}
	for source, send := range sources {
		for i, c := range cases {
			if tier.Short() && i > 0 && (i != 3 || source != "message") {
				continue
			}
			t.Run(fmt.Sprintf("%s/%+v", source, c), func(t *testing.T) {
				bothPlacements(t, func(a *app) {
					l := startCrashLoop(a, c.nodes)
					send(l)
					a.equal(l.count(100*time.Millisecond), c.crashes)
					if source == "request" {
						a.equal(a.lines("b"), "[request failed: true]")
						return
					}
					letters := a.deadLetters()
					a.equal([]any{len(letters), strings.Contains(fmt.Sprint(letters), "host was lost")}, "[1 true]")
				}, entity.Attempts(c.attempts))
			})
		}
	}
}

// A process that runs out of memory may hang before it dies. Its ring lease then expires while the
// other nodes still take it for reachable.
func TestCrashesAreBoundedWhenOnlyTheLeaseShowsThem(t *testing.T) {
	for _, lease := range []time.Duration{500 * time.Millisecond, 3 * time.Second} {
		t.Run(lease.String(), func(t *testing.T) {
			inBubble(t, func(a *app) {
				a.sharding.Ring = &shard.Ring{Lazy: true, Lease: lease}
				l := startCrashLoop(a, 8)
				l.send("a", "poison")
				if crashes := l.countHung(); crashes != 6 {
					a.t.Fatalf("got %d crashes, want 6:%s", crashes, a.describe("a"))
				}
				l.reconnect()
				a.equal(len(a.deadLetters()), 1)
			}, entity.Attempts(10))
		})
	}
}

func TestRemindersOfALazyRingLeaveANodeWithoutTheStore(t *testing.T) {
	inBubble(t, func(a *app) {
		const entities = 30
		a.sharding.Ring = &shard.Ring{Lazy: true}
		l := startCrashLoop(a, 3)
		var fired atomic.Int64
		a.on = func(c entity.Ctx, text string) error {
			switch text {
			case "set":
				a.add.Remind(c, "r", deliver.After(5*time.Second), "due")
			case "due":
				fired.Add(1)
			}
			return nil
		}
		for i := range entities {
			a.send(fmt.Sprint(i), "route", "route", "set") // from each node, so that all have a route
		}
		time.Sleep(time.Second)
		db, _ := l.connections.Load(0)
		db.(*storetest.Faulty).Set(storetest.LoseRequest)
		time.Sleep(10 * time.Second)
		a.equal(fired.Load(), entities)
	})
}
