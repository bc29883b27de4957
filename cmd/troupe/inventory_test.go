//go:build full || acceptance

package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

type subscriber struct {
	Address      string
	Billed, Tick int
	Extra        json.RawMessage
	Hash         string `cbor:"hash" json:"-"`
	LastError    string
}

// A newsletter has subscribers with every part of an inventory.
type newsletter struct {
	*entity.Type[subscriber]
	move   entity.Op[subscriber, string, bool]
	credit entity.Op[subscriber, int, bool]
	send   *entity.Task[string, bool]
	quota  *entity.Limit
	sent   atomic.Int64
}

func newNewsletter(options ...entity.Option) *newsletter {
	k := &newsletter{Type: entity.Stored[subscriber]("subscriber", options...), quota: entity.NewLimit("mail", entity.Total(2))}
	k.send = entity.NewTask[string, bool]("send", k.quota.For(""))
	k.move = entity.Method(k.Type, "move", func(s *subscriber, _ entity.Ctx, to string) (bool, error) {
		s.Address, s.Extra, s.Hash = to, json.RawMessage(`{"b": "<1>", "a": 2}`), "secret"
		return true, nil
	})
	k.credit = entity.Method(k.Type, "credit", func(*subscriber, entity.Ctx, int) (bool, error) { return false, entity.Error("account closed") })
	renew := entity.Method(k.Type, "renew", func(s *subscriber, _ entity.Ctx, price int) (bool, error) { s.Billed += price; return true, nil })
	tick := entity.Method(k.Type, "tick", func(s *subscriber, _ entity.Ctx, _ int) (bool, error) { s.Tick++; return true, nil })
	done := entity.Method(k.Type, "sent", func(s *subscriber, _ entity.Ctx, r entity.Result[bool]) (bool, error) {
		s.LastError = fmt.Sprint(r.Err)
		return true, nil
	})
	entity.Method(k.Type, "subscribe", func(_ *subscriber, c entity.Ctx, price int) (bool, error) {
		renew.Remind(c, "renewal", deliver.Every(time.Hour), price)
		return true, nil
	})
	entity.Method(k.Type, "start-ticking", func(_ *subscriber, c entity.Ctx, _ entity.None) (bool, error) {
		tick.Remind(c, "tick", deliver.Every(time.Second), 0)
		return true, nil
	})
	entity.Method(k.Type, "mail", func(_ *subscriber, c entity.Ctx, count int) (bool, error) {
		for range count {
			entity.Start(c, k.send, "Dear "+c.ID(), done)
		}
		return true, nil
	})
	entity.Method(k.Type, "quit", func(_ *subscriber, c entity.Ctx, _ entity.None) (bool, error) { c.Delete(); return true, nil })
	entity.View(k.Type, "exact", func(s *subscriber, _ entity.None) (string, error) { return s.Hash + string(s.Extra), nil })
	return k
}

func (k *newsletter) deploy(d *repairCluster, nodes int, more ...entity.Joinable) {
	send := k.send.Using(func(context.Context, string) (bool, error) { k.sent.Add(1); return true, nil })
	d.deploy(nodes, append(more, k.Type, k.quota, send)...)
}

func TestInventoryOnEveryStore(t *testing.T) {
	useToken(t)
	t.Run("memory", func(t *testing.T) { withRepairCluster(t, func(d *repairCluster) { checkInventory(d, 3) }) })
	t.Run("sqlite", func(t *testing.T) { checkInventory(repairClusterOn(t, sqliteURL(t)), 1) })
	t.Run("postgres", func(t *testing.T) { checkInventory(repairClusterOn(t, pgtest.New(t).URL()), 1) })
}

func checkInventory(d *repairCluster, nodes int) {
	k, rows := newNewsletter(), newImport()
	k.deploy(d, nodes, rows.flow)
	defer d.stop()
	checkDeadCredit(d, k)
	checkErasureOfWork(d, k)
	checkErasureAfterDeletion(d)
	checkMisses(d)
	checkBusyEntity(d)
	checkRestartOfAnImport(d, rows)
}

func checkDeadCredit(d *repairCluster, k *newsletter) {
	d.check(k.credit.SendDurable(d.ctx, k.From(d.ctx), "ann", 4711))
	d.await("dead-letters", "account closed")
	d.want("dead-letters --method credit", 0, "account closed credit 4711")
	d.want("state show subscriber ann", 0, "of credit: 4711; error: account closed")
	d.want("why subscriber ann", exitProblem, `message "credit" is dead letter`, "dead letters: 1")
	d.equal("an argument without the token", strings.Contains(d.want("dead-letters --json --token-file "+os.DevNull, 0, "credit"), "argument"), false)
	d.want("dead-letters discard --type subscriber --method move --dry-run", 0, "0 dead letters")
}

func checkErasureOfWork(d *repairCluster, k *newsletter) {
	d.want("limits pause -y mail", 0)
	d.want("call subscriber ann mail 12", 0)
	d.want("call subscriber bob mail 2", 0)
	for _, id := range []string{"ann", "bob"} {
		d.check(k.move.SendAt(d.ctx, k.From(d.ctx), id, time.Now().Add(time.Hour), "Elm"))
	}
	d.await("why", "troupe limits resume mail")
	d.await("state show subscriber ann", `(limited): "Dear ann"`)
	d.want("state erase -y subscriber ann", 0, "message move, due", "task send:", "dead letters deleted: 1; delayed messages deleted: 1; tasks cancelled: 12")
	d.equal("what is left", d.want("state show subscriber ann", 0), "at sequence number 1: no state is stored\n")
	d.want("state show subscriber bob", 0, `"Elm"`)

	d.await("tasks send", "Dear bob")
	d.equal("an argument without the token", strings.Contains(d.want("tasks send --token-file "+os.DevNull, 0, "subscriber/bob"), "Dear"), false)
	first := regexp.MustCompile(`send:\w+`).FindString(d.want("tasks send --limit 1", 0))
	d.want("tasks cancel -y "+first+" --token-file "+os.DevNull, exitDenied)
	d.want("tasks cancel -y "+first, 0)
	d.want("tasks cancel -y "+first, exitFailure, "no such task")
	d.await("state get subscriber bob", "cancelled by an operator")
	d.logged(`action="cancel a task send"`, 1)

	d.want("limits resume -y mail", 0)
	d.await("state get subscriber bob", "nil")
	d.equal("tasks that have run", k.sent.Load(), int64(1))
	d.equal("tasks are left", strings.Contains(d.want("tasks send", 0), "send:"), false)
}

// quitWithATask deletes a subscriber whose task waits for the paused limit.
func quitWithATask(d *repairCluster, id string) {
	d.want("limits pause -y mail", 0)
	d.want("call subscriber "+id+" mail 1", 0)
	d.await("tasks send", "Dear "+id)
	d.want("call subscriber "+id+" quit", 0)
}

func checkErasureAfterDeletion(d *repairCluster) {
	quitWithATask(d, "dan")
	quitWithATask(d, "eve")
	d.want("state erase -y subscriber dan", 0, "task send:", "tasks cancelled: 1")
	d.want(`call subscriber eve move "Elm"`, 0) // she subscribes again
	d.want("call subscriber eve mail 1", 0)
	d.want("state erase -y subscriber eve", 0, "tasks cancelled: 2")
	d.equal("tasks are left", strings.Contains(d.want("tasks send", 0), "send:"), false)
}

func TestErasureOfAPurgedEntityCanBeRepeated(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		newNewsletter(entity.Purge(), entity.KeyTTL(time.Minute)).deploy(d, 1)
		quitWithATask(d, "ann")
		time.Sleep(2 * time.Hour)
		d.want("state erase -y subscriber ann", 0, "at sequence number 0", "tasks cancelled: 1")
		time.Sleep(2 * time.Hour)
		d.want("state erase -y subscriber ann", exitFailure, "not found")
		d.want("state erase -y subscriber ann --ignore-not-found", 0, "not found")
		d.want("state erase -y subscribers ann --ignore-not-found", exitFailure, "no durable type")
	})
}

// A slowLister takes a second for each listing, which first passes over ten pages of ended tasks.
type slowLister struct{ *store.Memory }

func (s slowLister) Entities(ctx context.Context, r driver.TypeID, after string, limit int) ([]driver.Listed, error) {
	time.Sleep(time.Second)
	if len(after) < 10 {
		return slices.Repeat([]driver.Listed{{Key: after + "a", Deleted: true}}, limit), nil
	}
	return s.Memory.Entities(ctx, r, after, limit)
}

func TestAnIncompleteSearchForTasksIsNoSuccess(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		k := newNewsletter()
		d.store = slowLister{store.NewMemory()}
		k.deploy(d, 1)
		d.want("limits pause -y mail", 0)
		d.want("call subscriber ann mail 1", 0)
		d.want("call subscriber ann quit", 0)
		d.want("state erase -y subscriber ann --ignore-not-found", exitFailure, "longer deadline")
		d.check(k.From(d.ctx).WithTimeout(time.Minute).Erase(d.ctx, "ann"))
		d.want("limits resume -y mail", 0)
		time.Sleep(time.Minute)
		d.equal("tasks that have run", k.sent.Load(), int64(0))
	})
}

func checkMisses(d *repairCluster) {
	for _, export := range []string{"id,email\nbob,b@x\n", "bob;b@x", "bob\tb@x\r\n", `"bob","b@x"`, " id | email\n----+---\n bob | b@x\n(1 row)\n"} {
		d.input = export
		d.want("state erase -y subscriber --ids -", exitUsage, "several columns")
	}
	d.input = "[\n\"bob\"\n]"
	d.want("state erase -y subscriber --ids -", exitUsage, "JSON")
	d.input = "\"a,b\"\nbob b@x\nbob\n"
	d.want("state erase -y subscriber --ids -", exitFailure, `"a,b": not found`, `"bob b@x": not found`, `"bob": erased`, "1 of 3 are done")
	d.want("state erase -y subscriber bob", 0, "already deleted")
	d.equal("a miss", d.request("DELETE", "/entity?type=subscriber&id=nobody", ""), 200)
	d.want("state get subscriber nobody", exitFailure, `"seq":0`)
}

// checkBusyEntity changes the entity before each request, as a reminder would during an operator's confirmation.
func checkBusyEntity(d *repairCluster) {
	const exact, path = `secret{\"b\": \"<1>\", \"a\": 2}`, "/entity/state?type=subscriber&id=cat"
	d.want(`call subscriber cat move "Elm"`, 0)
	d.set("subscriber cat", strings.Replace(d.want("state get subscriber cat", 0), "Elm", "Oak", 1), 0)
	d.want("call subscriber cat exact", 0, exact)

	d.want("call subscriber cat start-ticking", 0)
	node := d.handlers[0]
	d.handlers[0] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		renew := httptest.NewRequest("POST", "/call?type=subscriber&id=cat&method=renew", strings.NewReader("1"))
		renew.Header.Set("Authorization", "Bearer "+token)
		node.ServeHTTP(httptest.NewRecorder(), renew)
		node.ServeHTTP(w, r)
	})
	d.want(`state patch -y subscriber cat {"Address":"Ash"}`, 0, `state.Address: "Oak" -> "Ash"`, "is patched")
	d.want("state get subscriber cat", 0, `"Address":"Ash","Billed":5,`)
	d.want("call subscriber cat exact", 0, exact)
	d.want(`state patch -y subscriber cat {"Billed":0}`, exitFailure, "changed since it was read: state.Billed")
	d.want(`state patch -y subscriber cat {"Adress":""}`, exitFailure, "Adress")
	d.want(`state patch -y subscriber cat {"address":null}`, exitFailure, "state.address does not exist")
	d.want(`state patch -y subscriber cat {"Extra":{"c":null}}`, exitFailure, "state.Extra.c does not exist")
	d.want(`state patch -y subscriber cat {"address":""}`, exitFailure, "upper and lower case")
	const patch = `{"base":{"Address":"Ash"},"state":{"Address":"Yew"}}`
	d.equal("a patch, its repeat and a stale one", []int{d.request("PUT", path+"&key=k", patch), d.request("PUT", path+"&key=k", patch), d.request("PUT", path, patch)}, []int{200, 200, 409})
	d.want("state erase -y subscriber cat", 0, "erased")
	d.handlers[0] = node
	d.want("state get subscriber cat", exitFailure, noState)
}

// A rowImport fails on every tenth of 100 rows until it is mended. The run's ID chooses what it does with the error.
type rowImport struct {
	flow   *workflow.Workflow[int, int]
	mended atomic.Bool
	stored atomic.Int64
}

func newImport() *rowImport {
	k := new(rowImport)
	sweep := func(w workflow.Ctx, name string) error {
		_, err := workflow.Sweep(w, name, func(_ context.Context, after int) iter.Seq2[int, error] {
			return func(yield func(int, error) bool) {
				for row := after + 1; row <= 100 && yield(row, nil); row++ {
				}
			}
		}, 4, func(_ context.Context, row int) error {
			if row%10 == 0 && !k.mended.Load() {
				return entity.Error("unknown currency")
			}
			k.stored.Add(1)
			return nil
		})
		return err
	}
	k.flow = workflow.New("import", func(w workflow.Ctx, _ int) (int, error) {
		if w.ID() == "parent" {
			return workflow.Child(w, "child", k.flow, "child", 0)
		}
		err := sweep(w, "rows")
		if w.ID() == "twice" {
			err = errors.Join(err, sweep(w, "more"))
		}
		if strings.Contains(w.ID(), "report") {
			_, _ = workflow.Step(w, "report", func(context.Context) (int, error) { return 0, nil })
		}
		if err != nil && strings.Contains(w.ID(), "own-error") {
			err = errors.New("incomplete")
		}
		return 0, err
	})
	return k
}

func checkRestartOfAnImport(d *repairCluster, k *rowImport) {
	ids := []string{"plain", "twice", "report", "own-error", "parent", "report-own-error"}
	for _, id := range ids {
		d.want("workflows start import "+id+" 0", 0)
		d.await("workflows find import --status failed --limit 1", id+" ")
	}
	d.want("workflows show import plain", 0, "10 of 100 items have failed")
	k.mended.Store(true)
	for _, id := range ids {
		restart := "workflows restart -y import " + id
		if strings.Contains(id, "report") { // a step has succeeded after the sweep
			d.want(restart, exitFailure, `dry run from "rows/failures"`)
			restart += " --from rows/failures"
		}
		d.want(restart, 0)
	}
	for _, id := range ids {
		_, err := k.flow.From(d.ctx).Result(d.ctx, id)
		d.is(err, nil)
	}
	d.equal("stored rows", k.stored.Load(), int64(700))
}

func subscribeAnn(d *repairCluster) {
	k := newNewsletter()
	k.deploy(d, 1)
	d.want(`call subscriber ann move "Elm"`, 0)
	d.want("call subscriber ann subscribe 9", 0)
	d.check(k.move.SendAt(d.ctx, k.From(d.ctx), "ann", time.Now().Add(time.Hour), "Oak"))
}

func restoreAnn(d *repairCluster, from string) {
	d.want("state restore -y subscriber ann --from "+from, 0, `reminder "renewal": (none) -> due`, "--reminders", "1 pending or delayed", "its reminders differ")
	d.equal("the reminder is back", strings.Contains(d.want("reminders subscriber ann", 0), "renewal"), false)
	d.want("state restore -y subscriber ann --reminders --from "+from, 0, "reminders set: 1")
	d.want("reminders subscriber ann", 0, "renewal renew", "every 1h")
	d.want("state restore -y subscriber ann --reminders --from "+from, 0, "reminders set: 0, cancelled: 0")
}

func TestARestoredSubscriberIsBilled(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		url := sqliteURL(t)
		backup := repairClusterOn(d.t, url)
		subscribeAnn(backup)
		backup.stop()
		newNewsletter().deploy(d, 2)
		restoreAnn(d, url)
		d.want("call subscriber ann start-ticking", 0)
		d.want("state restore -y subscriber ann --reminders --from "+url, 0, "every 1s -> (none)", "cancelled: 1")
		time.Sleep(61 * time.Minute)
		d.want("state get subscriber ann", 0, `"Billed":9,"Tick":0`)
	})
}

func TestRestoreFromAStandby(t *testing.T) {
	useToken(t)
	primary := pgtest.New(t)
	d := repairClusterOn(t, primary.URL())
	subscribeAnn(d)
	defer d.stop()
	standby := primary.Standby(t).URL()
	db, err := sql.Open("pgx", standby)
	d.check(err)
	defer db.Close()
	dumpOf(d, db, `SELECT pg_wal_replay_pause()`) // as a delayed standby, it still has the subscriber
	d.want("state erase -y subscriber ann", 0)
	restoreAnn(d, standby)
	d.want("state get subscriber ann", 0, "Elm")
}
