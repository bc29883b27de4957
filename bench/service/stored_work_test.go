//go:build full || acceptance

package service

import (
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store/driver"
)

func TestAReminderIsReadAFewTimesOnAnyNumberOfNodes(t *testing.T) {
	for _, nodes := range []int{3, tier.Size(8, 20)} {
		run(t, shape{types: 2, shards: 40}, func(t *testing.T, w *cluster) { checkReminders(t, w, nodes, 20*time.Millisecond) })
	}
}

// checkReminders lets reminders fall due at an interval. Each must run before the next is due.
func checkReminders(t *testing.T, w *cluster, nodes int, every time.Duration) {
	const reminders = 100
	w.start(nodes, "1", time.Second)
	first := time.Now().Add(15 * time.Second)
	w.touch(reminders, func(n *node, i int) error { return w.reminder(n, i, first.Add(time.Duration(i)*every)) })
	time.Sleep(time.Until(first) - 5*time.Second)
	before := w.rowsOf("due_messages")
	for i := range reminders {
		time.Sleep(time.Until(first.Add(time.Duration(i+1) * every)))
		if w.deposits.Load() <= int64(i) {
			t.Fatalf("reminder %d is over %v late", i, every)
		}
	}
	const delivery = 1 // the owner's read of the inbox
	atMost(t, "rows for each reminder", float64(w.rowsOf("due_messages")-before)/reminders+delivery, 12)
}

// rowsOf returns the rows that a background job has read on all nodes, past and present.
func (w *cluster) rowsOf(job string) (rows int64) {
	for _, n := range w.all {
		rows += observe.Of(n.Node).Jobs.Meter(job).Rows.Load()
	}
	return rows
}

// The oldest node scans for the others, so its silence must not delay their reminders.
func TestRemindersNeedNoOtherNode(t *testing.T) {
	run(t, shape{types: 1, shards: 20}, func(t *testing.T, w *cluster) {
		w.start(1, "1", 0)
		w.start(4, "1", 0)
		const reminders = 100
		oldest, due := w.serving()[0], time.Now().Add(20*time.Second)
		must(t, shard.Drain(bg, oldest.Node, oldest.ID()))
		w.touch(reminders, func(n *node, i int) error { return w.reminder(n, i, due) })
		time.Sleep(time.Until(due) - 3100*time.Millisecond) // just before a scan can see them
		w.silence(oldest)
		time.Sleep(time.Until(due) + 100*time.Millisecond)
		if done := w.deposits.Load(); done != reminders {
			t.Errorf("%d of %d reminders have run on time", done, reminders)
		}
	})
}

// The first node lacks the type, so it cannot know the owners. No node has the type "gone".
func TestASharedScanCoversAllTypes(t *testing.T) {
	run(t, shape{types: 2, shards: 20}, func(t *testing.T, w *cluster) {
		all := w.kinds
		w.kinds = all[:1]
		w.start(1, "1", 0)
		w.withdraw(w.anyNode())
		w.kinds = all
		w.start(4, "1", 0)
		const reminders = 100
		due := time.Now().Add(20 * time.Second)
		w.touch(reminders, func(n *node, i int) error { return w.reminder(n, i, due) })
		orphan := driver.Message{Position: driver.Position{Due: due.UnixMicro()}, Type: "gone", Entity: "a"}
		b := driver.MessageBatch{TypeID: driver.TypeID{Cluster: "troupe", Type: "gone"}, Writer: "w", Number: 1, Messages: []driver.Message{orphan}}
		must(t, w.anyNode().db.Enqueue(bg, b))
		time.Sleep(time.Until(due) + 100*time.Millisecond)
		if done := w.deposits.Load(); done != reminders {
			t.Errorf("%d of %d reminders have run on time", done, reminders)
		}
		for range 10 {
			time.Sleep(2 * time.Second)
			if got := deliver.Backlogs(w.anyNode().Node)[0]; got.Pending != 1 || got.Entity != "a" {
				t.Errorf("the backlog is %+v, want the one message for a", got)
			}
		}
	})
}

// startRuns starts runs of all workflows, whose first step takes a time.
func (w *cluster) startRuns(runs int, takes time.Duration) {
	w.touch(runs, func(n *node, i int) error { return n.runs[i%w.workflows].Start(bg, fmt.Sprint("r", i), takes) })
}

func TestADeploymentReadsEachRunAFewTimes(t *testing.T) {
	run(t, shape{types: 1, shards: 10, workflows: tier.Size(1, 5)}, checkDeployment)
}

func checkDeployment(t *testing.T, w *cluster) {
	const runs = 500
	w.start(10, "1", time.Second)
	w.startRuns(runs, time.Hour)
	time.Sleep(20 * time.Second)
	read := func() int64 { return w.rowsOf("unfinished_work") + w.rowsOf("stored_work") }
	before := read()
	w.roll("2", 1)
	atMost(t, "rows for each run", float64(read()-before)/runs, 60)
	if running := w.working.Load(); running != runs {
		t.Errorf("%d steps are running after the deployment, want %d", running, runs)
	}
}

func TestAFirstStartReadsRecentDeadLettersOnce(t *testing.T) {
	letters := tier.Size(5000, 50_000)
	run(t, shape{types: 1, shards: 10}, func(t *testing.T, w *cluster) {
		conn, err := w.connect()
		must(t, err)
		db := conn.(*pool).Memory
		b := driver.MessageBatch{TypeID: driver.TypeID{Cluster: "troupe", Type: "type0"}, Writer: "w", Number: 1, Limit: driver.Backlog{Messages: 1}}
		for i := range letters {
			b.Messages = append(b.Messages, driver.Message{Type: "type0", Entity: fmt.Sprint(i), Sent: time.Now().UnixMicro()})
		}
		must(t, db.Enqueue(bg, b))
		stored, err := db.Pending(bg, "troupe", driver.Position{}, 1, letters)
		must(t, err)
		for _, m := range stored {
			must(t, db.RecordFailure(bg, "troupe", m, true, 0))
		}
		c := w.during(func() {
			w.start(1, "1", 0)
			time.Sleep(2 * time.Minute)
		})
		if read := c["rows DeadLetters"]; read < letters || read > letters+driver.MaxPage {
			t.Errorf("%d rows were read for %d dead letters", read, letters)
		}
	})
}

func TestRestartsAddNoEventsToRunsThatWaitForAPausedLimit(t *testing.T) {
	runs := tier.Size(1500, 3000)
	run(t, shape{types: 3, shards: 10, workflows: 1, extras: true}, func(t *testing.T, w *cluster) {
		w.start(1, "1", 0)
		must(t, w.limit.Pause(bg, w.anyNode().Node, ""))
		started := w.during(func() {
			w.startRuns(runs, 0)
			time.Sleep(30 * time.Second)
		})
		restarted := w.during(func() {
			for _, stop := range []func(...*node){w.leave, w.kill} {
				stop(w.anyNode())
				w.start(1, "1", 0)
				time.Sleep(time.Minute)
			}
		})
		if started["events of runs"] < runs || restarted["events of runs"] > 0 {
			t.Errorf("the starts have stored %d events, and the restarts %d", started["events of runs"], restarted["events of runs"])
		}
		must(t, w.limit.Resume(bg, w.anyNode().Node, ""))
		if !eventually(time.Minute, func() bool { return w.deposits.Load() == int64(runs) }) {
			t.Errorf("%d of %d runs have gone on", w.deposits.Load(), runs)
		}
	})
}
