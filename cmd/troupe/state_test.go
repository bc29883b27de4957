//go:build full || acceptance

package main

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/statepatch"
	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

const annsState = "/entity/state?type=customer&id=ann"

func TestSetIsAnOrdinaryCommit(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		k := newCustomers(true, entity.Changes())
		d.deploy(2, k.Type)
		d.want(`call customer ann register "a@x"`, 0)
		d.want(`call customer bob register "b@x"`, 0)
		d.want("call customer ann deposit 5 --key first", 0)
		d.want("call customer ann later 100", 0)
		d.check(k.deposit.SendAt(d.ctx, k.From(d.ctx), "ann", time.Now().Add(time.Minute), 1000))
		file := d.want("state get customer ann", 0, `{"seq":2,"state":{"Email":"a@x","Balance":5}}`)
		var watched atomic.Int64
		go func() {
			for head := range k.From(d.ctx).Heads(d.ctx, "ann", 0) {
				watched.Store(head.Seq)
			}
		}()

		d.set("customer ann", strings.Replace(file, "a@x", "b@x", 1), exitFailure, `duplicate key in index "email"`)
		d.input = strings.Replace(file, "a@x", "c@x", 1)
		d.want("state set customer ann -", exitFailure, `state.Email: "a@x" -> "c@x"`, "not confirmed")
		d.equal("the state", d.want("state get customer ann", 0), file)
		d.set("customer ann", d.input, 0, "is replaced")
		d.set("customer ann", file, exitFailure, "has changed since it was read")
		d.equal("the index", d.owners(k), []string{"bob", "ann"})
		d.want("journal customer ann", 0, `"kind":"event","seq":3`)
		time.Sleep(time.Second)
		d.equal("the watch", watched.Load(), int64(3))
		d.logged("change=replaced", 1)
		d.logged("c@x", 0)

		time.Sleep(time.Minute)
		d.equal("a remembered reply", d.want("call customer ann deposit 5 --key first", 0), "5\n")
		d.want("state get customer ann", 0, `"Balance":1105`)
		d.set("customer new", `{"seq":0,"state":{}}`, 0, noState)
		d.want("state get customer new", 0, `"seq":1`)
	})
}

func TestARepairAndItsRivalsLoseNothing(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		k := newCustomers(true)
		d.deploy(2, k.Type)
		d.want("call customer ann deposit 1", 0)
		balance, seq := 1, 1
		for i := range 30 {
			var rivals sync.WaitGroup
			rivals.Go(func() {
				time.Sleep(time.Millisecond)
				_, err := k.deposit(d.ctx, k.From(d.ctx), "ann", 1)
				d.is(err, nil)
			})
			rivals.Go(func() {
				time.Sleep(time.Millisecond)
				_, err := k.pay(d.ctx, k.From(d.ctx), "bob", "ann")
				d.is(err, nil)
			})
			time.Sleep(time.Duration(i%3) * time.Millisecond) // before, with and after them
			status := d.request("PUT", annsState, fmt.Sprintf(`{"seq":%d,"state":{"Balance":%d}}`, seq, balance+100))
			rivals.Wait()
			if i%3 != 1 {
				d.equal("the status", status, map[int]int{0: 200, 2: 409}[i%3])
			}
			balance, seq = balance+2, seq+2
			if status == 200 {
				balance, seq = balance+100, seq+1
			}
		}
		d.want("state get customer ann", 0, fmt.Sprintf(`"Balance":%d}`, balance))
		d.want("state erase -y customer bob", 0)
		d.want(`call customer ann pay "bob"`, 0)
		d.want("state get customer bob", 0, `"Balance":1}`)
	})
}

func ledger(panicAt int, options ...entity.Option) *entity.Type[int] {
	typ := entity.EventSourced("ledger", func(sum *int, e any) {
		if e == panicAt {
			panic("a bad event")
		}
		*sum += e.(int)
	}, append(options, entity.Event[int]("added"))...)
	entity.Method(typ, "add", func(sum *int, c entity.Ctx, events int) (int, error) {
		for i := range events {
			c.Emit(i + 1)
		}
		return *sum, nil
	})
	return typ
}

func TestEveryKindOfDamageCanBeErased(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		d.deploy(1, ledger(0))
		for id, damage := range map[string]func(*driver.Record){
			"checksum": addByte, "gap": func(r *driver.Record) { r.Name = "" }, "unknown": func(r *driver.Record) { r.Name = "other" },
		} {
			d.want("call ledger "+id+" add 40", 0)
			d.memory.damage.Store(recordID{id, 2}, damage)
		}
		d.want("call ledger panic add 50", 0)
		d.deploy(2, ledger(45))
		ids := []string{"checksum", "gap", "unknown", "panic"}
		for _, id := range ids {
			d.equal("a stale erasure", d.request("DELETE", "/entity?type=ledger&seq=1&id="+id, ""), 409)
			d.want("call ledger "+id+" add 1", exitNotHandled, ": "+id)
			d.want("state get ledger "+id, exitFailure, ": "+id)
			d.want("state get --seq 1 ledger "+id, 0, `"state":1`)
		}
		d.input = "\uFEFFgap\r\n\r\n\"unknown\"\r\npanic\r\ngap"
		d.want("state erase -y ledger checksum --ids -", 0)
		d.logged("change=erased", 4)
		d.want("call ledger gap add 0", 0)
		d.deploy(1, ledger(45))
		for _, id := range ids {
			d.equal(id, d.want("call ledger "+id+" add 2", 0), "3\n")
			d.equal("events", strings.Count(d.want("journal ledger "+id, 0), `"added"`), 2)
		}
	})
}

func TestWhyNamesUnreadableEntitiesUntilTheyAreMended(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		k := newCustomers(false)
		d.deploy(1, k.Type)
		for id := range 100 {
			d.want(fmt.Sprintf("call customer c%d deposit 5", id), 0)
			d.memory.damage.Store(recordID{fmt.Sprint("c", id), 1}, addByte)
		}
		d.deploy(2, k.Type)
		for id, mend := range map[string]func(){
			"c1": func() { d.set("customer c1", `{"seq":1,"state":{"Balance":5}}`, 0) },
			"c2": func() { d.want("state erase -y customer c2", 0) },
			"c3": func() {
				d.memory.damage.Delete(recordID{"c3", 1})
				d.want("call customer c3 deposit 1", 0)
			},
		} {
			for payer := range 6 { // on both nodes
				_, err := k.pay(d.ctx, k.From(d.ctx), fmt.Sprint("payer", payer), id)
				d.is(err, persist.ErrUnreadable)
				d.is(err, entity.ErrTemporary)
			}
			time.Sleep(time.Minute)
			d.want("why", exitProblem, `customer "`+id+`"`, "checksum mismatch", "troupe state")
			d.want("why customer "+id, exitProblem, "troupe state")
			d.want("why customer payer0", 0)
			mend()
			time.Sleep(5 * time.Second)
			d.want("why", 0)
		}
		for id := 4; id < 100; id++ {
			d.want(fmt.Sprintf("call customer c%d deposit 1", id), exitNotHandled)
		}
		time.Sleep(5 * time.Second)
		d.want("why", exitProblem, `"c99"`, "there are more of this kind")
		time.Sleep(5 * time.Minute)
		d.want("why", 0)
	})
}

func TestNoMessageSeesTheStandInState(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		k := newCustomers(true)
		d.deploy(1, k.Type)
		d.want(`call customer ann register "a@x"`, 0)
		d.want(`call customer bob register "b@x"`, 0)
		d.memory.damage.Store(recordID{"ann", 1}, addByte)
		d.deploy(2, k.Type)
		in := k.From(d.ctx)
		for range 100 { // these wait ahead of the repair
			d.check(k.deposit.Tell(d.ctx, in, "ann", 1))
		}
		d.check(k.deposit.SendDurable(d.ctx, in, "ann", 7))
		var flood sync.WaitGroup
		for range 4 {
			flood.Go(func() {
				for range 20 {
					if n, err := k.deposit(d.ctx, in, "ann", 0); err == nil && n < 5000 {
						t.Errorf("a call has seen the balance %d", n)
					}
					time.Sleep(100 * time.Millisecond)
				}
			})
		}
		time.Sleep(time.Second)
		d.set("customer ann", `{"seq":1,"state":{"Email":"b@x"}}`, exitFailure, "duplicate")
		d.want(`call customer bob pay "ann"`, exitUnknown, "checksum")
		d.set("customer ann", `{"seq":1,"state":{"Balance":5000}}`, 0, "checksum mismatch")
		flood.Wait()
		d.await("state get customer ann", `"Balance":5107`)
		d.equal("the index", d.owners(k), []string{"bob"})
	})
}

func TestAStateThatBreaksOnActivateCanBeRepaired(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		k := newCustomers(false)
		entity.OnActivate(k.Type, func(s *customer, _ entity.Ctx) (func(), error) {
			if s.Balance == -1 {
				return nil, errors.New("overdrawn")
			}
			_ = make([]int, s.Balance)
			return func() {}, nil
		})
		d.deploy(1, k.Type)
		d.want("call customer fails deposit -1", 0)
		d.want("call customer panics deposit -2", 0)
		d.deploy(1, k.Type)
		for _, id := range []string{"fails", "panics"} {
			d.check(k.deposit.Tell(d.ctx, k.From(d.ctx), id, 1))
			time.Sleep(time.Second)
			d.set("customer "+id, `{"seq":1,"state":{"Balance":10}}`, 0)
			d.equal(id, d.want("call customer "+id+" deposit 1", 0), "12\n")
		}
	})
}

func TestARepairThatArrivesDuringAFailingActivationIsApplied(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		k := newCustomers(false)
		entity.OnActivate(k.Type, func(s *customer, _ entity.Ctx) (func(), error) {
			if s.Balance < 0 {
				time.Sleep(time.Second)
				return nil, errors.New("overdrawn")
			}
			return func() {}, nil
		})
		d.deploy(1, k.Type)
		d.want("call customer ann deposit -1", 0)
		d.deploy(1, k.Type)
		d.want("call customer bob deposit 1", 0)
		d.check(k.deposit.Tell(d.ctx, k.From(d.ctx), "ann", 1))
		time.Sleep(500 * time.Millisecond)
		d.set("customer ann", `{"seq":1,"state":{"Balance":10}}`, 0)
		d.equal("the balance", d.want("call customer ann deposit 1", 0), "12\n")
	})
}

func TestAnUnavailableKeyServiceIsNoDamage(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		keys := new(vault)
		k := newCustomers(false, entity.Codec(keys))
		d.deploy(1, k.Type)
		d.want("call customer ann deposit 5", 0)
		d.deploy(1, k.Type)
		keys.away.Store(true)
		d.equal("the output", d.want("state get customer ann", exitFailure, "temporary"), "")
		d.is(k.From(d.ctx).Erase(d.ctx, "ann"), entity.ErrTemporary)
		keys.away.Store(false)
		for range 2 {
			d.equal("a repeat", d.request("PUT", annsState+"&key=k", `{"seq":1,"state":{"Balance":6}}`), 200)
		}
		d.equal("another state", d.request("PUT", annsState+"&key=k", `{"seq":1,"state":{"Balance":7}}`), 409)
		d.want("state get customer ann", 0, `"seq":2`, `"Balance":6`)
	})
}

func TestACrashBeforeTheReplyRepairsOnce(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		k := newCustomers(false)
		d.deploy(3, k.Type)
		d.want("call customer ann deposit 5", 0)
		home, err := entityhook.Locate(k.From(d.ctx), "ann")
		d.check(err)
		owner := d.nodes.Index(home)
		d.memory.committed.Store(new(func() {
			go d.nodes.Kill(owner)
			time.Sleep(time.Second)
		}))
		ann := fmt.Sprint("customer ann --addr ", (owner+1)%3)
		d.set(ann, `{"seq":1,"state":{"Balance":6}}`, 0, "is replaced")
		d.want("state get "+ann, 0, `"seq":2`, `"Balance":6`)
		d.equal("the owner runs", d.nodes.Running(owner), false)
	})
}

func TestGetAndSetPreserveValuesOrRefuse(t *testing.T) {
	type values struct {
		Large       uint64
		Bytes       []byte
		At          time.Time
		Empty, None []int
		ByNumber    map[int]float64
		Text        string
	}
	type secret struct {
		Hash string `cbor:"hash" json:"-"`
	}
	withRepairCluster(t, func(d *repairCluster) {
		typ := entity.Stored[values]("values")
		entity.Method(typ, "fill", func(s *values, _ entity.Ctx, _ entity.None) (bool, error) {
			at := time.Date(2020, 1, 2, 3, 4, 5, 6, time.FixedZone("", 19800))
			*s = values{math.MaxUint64, bytes.Repeat([]byte{0, 255}, 500_000), at, []int{}, nil, map[int]float64{-1: 0.1}, "<\x1b\r\n\uFEFF\u202e"}
			return true, nil
		})
		d.deploy(2, typ, entity.Stored[[]secret]("secret"))
		d.want("call values a fill", 0)
		stored := func() []byte {
			found, err := d.memory.Load(d.ctx, driver.TypeID{Cluster: "repairs", Type: "values"}, []driver.Query{{Entity: "a", Limit: 1, Snapshot: true}})
			d.check(err)
			return found[0].Snapshot.Data
		}
		before := stored()
		for node := range 2 {
			d.set(fmt.Sprint("values a --addr ", node), d.want("state get values a", 0), 0)
		}
		d.equal("the record is the same", bytes.Equal(stored(), before), true)
		d.set("secret a", `{"seq":0,"state":[]}`, exitFailure, "secret.Hash")

		masked := entity.Stored[maskedCard]("card")
		d.deploy(1, masked)
		d.set("card a", `{"seq":0,"state":"4111"}`, 0)
		d.set("card a", d.want("state get card a", 0), 0)
		d.want("journal card a", 0, "4111")
	})
}

type maskedCard string

func (maskedCard) MarshalJSON() ([]byte, error) { return []byte(`"****"`), nil }

func TestEarlierStates(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		typ := ledger(0)
		d.deploy(1, typ)
		d.want("call ledger a add 2500", 0)
		d.want("call ledger a add 3", 0)
		for seq, want := range map[int64]int{1: 1, 1001: 501501, 2500: 3126250, 2502: 3126253} {
			got, err := entity.StateAt(d.ctx, typ.From(d.ctx), "a", seq)
			d.check(err)
			d.equal("the state", got, want)
		}
		d.want("state get ledger a --seq 2504", exitFailure, "only at sequence number 2503")
		d.want("state get ledger a --seq 0", exitFailure, "begin at 1")
		d.want("state erase -y ledger a", 0)
		d.want("call ledger a add 2", 0)
		d.want("state get ledger a --seq 2504", exitFailure, "410", "deleted")
		d.want("state get ledger a --seq 2505", 0, `"state":1}`)
		d.deploy(1, ledger(0, entity.SnapshotEvery(10), entity.KeepEvents(3)))
		d.want("call ledger b add 10", 0)
		d.want("state get ledger b --seq 2", exitFailure, "410")
		d.want("state get ledger b --seq 9", exitFailure, "can be read is at 10")
	})
}

func TestRepairsThatAreRefused(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		d.deploy(1, newCustomers(false).Type, ledger(0), entity.InMemory[int]("room"))
		d.want("call customer ann deposit 5", 0)
		for _, body := range []string{
			"", `{"state":{}}`, `{"seq":-1,"state":{}}`, `{"seq":1}`, `{"seq":1,"state":null}`, `{"seq":1,"state":{"Balanse":1}}`,
			`{"seq":1,"state":{"Balance":1,"balance":2}}`, `{"seq":1,"state":{}}{}`, `{"seq":1,"record":{"Name":"state"}}`,
		} {
			d.equal(body, d.request("PUT", annsState, body), 400)
		}
		for _, query := range []string{"&seq=", "&sq=2", "&dryRun=true", "&id=bob", "&seq=2;"} {
			d.equal(query, d.request("DELETE", "/entity?type=customer&id=ann"+query, ""), 400)
		}
		for _, typ := range []string{"workflow.a", "task.a", "limit.a"} {
			d.want("state erase -y "+typ+" a", exitFailure, "are internal")
		}
		d.want("state erase -y room a", exitFailure, "no durable type")
		d.want("state erase customer ann", exitFailure, "not confirmed")
		d.input = "ann\nbob \n"
		d.want("state erase -y customer --ids -", exitUsage, "line 2")
		d.set("ledger a", `{"seq":0,"state":1}`, exitFailure, "event-sourced")
		h, err := manage.Handler(d.nodes.Node(0), manage.Options{Token: token, AllowCalls: true, OpenReads: true})
		d.check(err)
		d.handlers[0] = h
		d.want("state erase -y customer ann", exitDenied, "AllowRepairs")
		d.set("customer ann", `{"seq":1,"state":{}}`, exitDenied, "AllowRepairs")
		d.want("call customer ann deposit 1 --caller eve", exitUsage, "manage.Options.Caller")
		d.want("state get customer ann --token-file "+os.DevNull, exitDenied)
		d.want("state get customer ann", 0, `"seq":1,`)
	})
}

func TestALostResponseIsRepeatedUnderItsKey(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		k := newCustomers(false)
		d.deploy(1, k.Type)
		d.want("call customer ann deposit 5", 0)
		node, losses := d.handlers[0], 1
		d.handlers[0] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !r.URL.Query().Has("key") || losses == 0 {
				node.ServeHTTP(w, r)
				return
			}
			losses--
			node.ServeHTTP(httptest.NewRecorder(), r)
			_, err := k.deposit(d.ctx, k.From(d.ctx), "ann", 7)
			d.is(err, nil)
			w.WriteHeader(http.StatusBadGateway)
		})
		d.set("customer ann", `{"seq":1,"state":{"Balance":10}}`, 0) // the repeat does not undo the deposit
		d.want("state get customer ann", 0, `"Balance":17}`)
		losses = 1
		d.want("state erase -y customer ann", 0)
		d.want("state get customer ann", 0, `"Balance":7`) // the deposit between the erasure and its repeat
		losses = 100
		d.want("state erase -y customer ann --timeout 5s", exitUnknown, "outcome unknown")
	})
}

func TestAnOwnerRefusesAFieldThatItLacks(t *testing.T) {
	type later struct{ Balance, Limit int64 }
	withRepairCluster(t, func(d *repairCluster) {
		d.deploy(2)
		sharding := entity.Sharding{Shards: 1}
		_, err := newCustomers(false).Join(d.nodes.Node(1), sharding)
		d.check(err)
		d.want("call customer ann deposit 5 --addr 1", 0)
		_, err = entity.Stored[later]("customer", entity.Removed("Email")).Join(d.nodes.Node(0), sharding)
		d.check(err)
		d.set("customer ann", `{"seq":1,"state":{"Limit":9}}`, exitFailure, "on the entity's node")
		d.set("customer ann", `{"seq":1,"state":{"Balance":9}}`, 0)
	})
}

func TestCallWithACaller(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		d.deploy(1, newCustomers(false).Type)
		d.want("call customer ann whose", exitRejected, "no caller")
		d.want("call customer ann whose --caller eve", 0, `"Role":"auditor"`)
		d.want("call customer ann deposit 1 --caller nobody", exitUsage, `no caller "nobody"`)
		d.logged("caller=eve", 1)
		time.AfterFunc(time.Second, func() { d.nodes.Kill(0) }) // the response is recorded, so it arrives when the watch ends
		d.want("call customer ann whose --caller eve --watch", exitFailure, `"Role":"auditor"`)
	})
}

func TestADamagedEntityExpiresOnTime(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		k := newCustomers(true, entity.Expire(3*time.Minute))
		d.deploy(1, k.Type)
		for _, id := range []string{"ann", "bob"} {
			d.want(fmt.Sprintf("call customer %s register %q", id, id), 0)
			d.memory.damage.Store(recordID{id, 1}, addByte)
		}
		d.want("call customer bob later 1", 0) // a credit that is due first, and would have put off the expiry
		d.deploy(1, k.Type)
		time.Sleep(2 * time.Minute)
		d.want("state get customer ann", exitFailure, "checksum")
		time.Sleep(2 * time.Minute)
		d.equal("the index", d.owners(k), []string{"bob"})
		d.want("state get customer ann", exitFailure, noState)
		d.want("why", exitProblem, "bob", "checksum")
		d.set("customer bob", `{"seq":1,"state":{"Email":"bob"}}`, 0)
		d.await("state get customer bob", `"Balance":1`)
		time.Sleep(4 * time.Minute)
		d.want("state get customer bob", exitFailure, noState)
	})
}

func TestWhatRemovesDeadLetters(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		k := newCustomers(false, entity.Changes())
		d.deploy(1, k.Type)
		for _, id := range []string{"ann", "bob", "cat"} {
			d.want("call customer "+id+" deposit 1", 0)
			d.check(k.refuse.SendDurable(d.ctx, k.From(d.ctx), id, ""))
		}
		letters := func(want int) {
			t.Helper()
			d.equal("dead letters", strings.Count(d.want("dead-letters", 0), " refused"), want)
		}
		d.want("state erase -y customer cat", 0, "dead letters deleted: 1")
		time.Sleep(time.Second)
		d.memory.damage.Store(recordID{"bob", 1}, addByte)
		k = newCustomers(false, entity.KeepDeadLetters(8*time.Minute))
		d.deploy(1, k.Type)
		d.want(`call customer ann register ""`, 0)
		d.equal("earlier states", strings.Count(d.want("journal customer ann", 0), "Balance"), 0)
		d.check(k.refuse.SendDurable(d.ctx, k.From(d.ctx), "bob", ""))
		time.Sleep(5 * time.Minute)
		letters(2)
		d.is(k.From(d.ctx).Erase(d.ctx, "bob"), deliver.ErrPending)
		time.Sleep(7 * time.Minute)
		letters(1) // the pending one, which was sent 12 minutes ago and has been dead for 7
		time.Sleep(10 * time.Minute)
		letters(0)
		d.logged("reason=erasure", 2)
		d.logged("reason=retention", 2)
		d.equal("counted since the deployment", observe.Of(d.nodes.Node(0)).Meter("customer").ErasedLetters.Load(), uint64(3))
	})
}

func TestAStepsErasureIsCompleteWhenItsRunSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sandbox, mended := entity.NewStrictSandbox(), time.Now().Add(10*time.Second)
		defer sandbox.Close()
		people := entity.Stored[string]("person")
		move := entity.Method(people, "move", func(address *string, _ entity.Ctx, to string) (from string, err error) {
			if time.Now().Before(mended) {
				return "", entity.ErrTemporary
			}
			from, *address = *address, to
			return from, nil
		})
		client, joinErr := people.In(sandbox)
		runs, err := workflow.New("forget", func(w workflow.Ctx, id string) (bool, error) {
			return workflow.Step(w, "erase", func(ctx context.Context) (bool, error) {
				return true, client.Erase(entity.WithKey(ctx, entity.TaskKey(ctx)), id)
			})
		}).In(sandbox)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		err = errors.Join(joinErr, err, move.SendDurable(ctx, client, "ann", "High Street"), runs.Start(ctx, "run", "ann"))
		_, runErr := runs.Result(ctx, "run")
		left, readErr := move(ctx, client, "ann", "")
		if err := errors.Join(err, runErr, readErr); err != nil || left != "" {
			t.Errorf("after the erasure the address is %q, with error %v; want neither", left, err)
		}
	})
}

func TestARepeatedConditionalErasureNoticesANewState(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		const erasure = "/entity?type=customer&id=ann&seq=1&key=k"
		d.deploy(1, newCustomers(false).Type)
		d.want("call customer ann deposit 5", 0)
		for range 2 {
			d.equal("the erasure and its repeat", d.request("DELETE", erasure, ""), 200)
		}
		d.want("call customer ann deposit 5", 0)
		d.equal("a repeat after a deposit", d.request("DELETE", erasure, ""), 409)
	})
}

func TestADamagedRunCanBeDeleted(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		var chain *workflow.Workflow[int, int]
		chain = workflow.New("chain", func(w workflow.Ctx, depth int) (int, error) {
			_, err := workflow.Step(w, "first", func(context.Context) (int, error) { return 0, nil })
			if err != nil || depth == 0 {
				return 0, workflow.Sleep(w, "wait", time.Hour)
			}
			return workflow.Child(w, "child", chain, w.ID()+"+", depth-1)
		})
		cleaner := entity.Stored[int]("cleaner")
		entity.Method(cleaner, "delete", func(_ *int, c entity.Ctx, id string) (bool, error) { return true, chain.On(c).Delete(c, id) })
		d.deploy(1, chain)
		for seq := range int64(5) {
			d.want(fmt.Sprintf("workflows start chain r%d 2", seq+1), 0)
			time.Sleep(5 * time.Second)
			d.memory.damage.Store(recordID{fmt.Sprint("r", seq+1, "+"), seq + 1}, addByte)
		}
		d.deploy(2, chain, cleaner)
		d.want(`call cleaner a delete "r2+"`, 0)
		for _, id := range []string{"r1+", "r3+", "r4+", "r5+"} {
			d.want("workflows show chain "+id, exitFailure, "checksum")
			d.want("workflows delete -y chain "+id, 0)
			d.want("workflows show chain "+id, exitFailure, "404")
		}
		for _, id := range []string{"r1", "r2", "r4"} {
			d.await("workflows show chain "+id, "it was deleted")
			d.await("workflows show chain "+id+"++", "terminated")
		}
		d.want("workflows terminate -y chain r3", 0) // the damaged event was its child's only record of it
		d.want("workflows start chain r1+ 0", 0)
		d.await("workflows show chain r1+", "waiting")
	})
}

// See github.com/elsa-workflows/elsa-core/issues/6473.
func TestADamagedRunDoesNotStopTheRetentionOfOthers(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		quick := workflow.New("quick", func(workflow.Ctx, int) (int, error) { return 0, nil }, workflow.Retention(time.Minute))
		d.deploy(1, quick)
		for i := range 10 {
			d.want(fmt.Sprintf("workflows start quick r%d 0", i), 0)
		}
		time.Sleep(time.Second)
		d.memory.damage.Store(recordID{"r0", 1}, func(r *driver.Record) { r.Name = "" })
		d.deploy(1, quick)
		time.Sleep(2 * time.Minute)
		d.equal("stored runs", d.want("entities workflow.quick", 0), "r0\n")
		d.want("why", exitProblem, "r0", "gap in the journal")
		d.want("workflows restart -y quick r0 --from-beginning", exitFailure, "gap in the journal")
		d.want("workflows delete -y quick r0", 0)
		d.equal("stored runs", d.want("entities workflow.quick", 0), "")
		d.await("why", "No current problems")
	})
}

func FuzzStateInput(f *testing.F) {
	f.Add(`{"seq":1,"state":{"a":{"b":[18446744073709551615]},"c":null}}`)
	f.Add("ann\r\n\"b\\nb\"\n")
	f.Fuzz(func(t *testing.T, text string) {
		ids, _, _ := readIDs(&app{terminal: terminal{stdin: strings.NewReader(text)}}, "-")
		if len(ids) > 1+strings.Count(text, "\n")+strings.Count(text, "\r") {
			t.Errorf("more IDs than lines: %q", ids)
		}
		doc, err := console.ParseState([]byte(text))
		if err != nil {
			return
		}
		if _, err := json.Marshal(doc); err != nil || *doc.Seq < 0 || statepatch.Difference("", doc.State, doc.State) != nil {
			t.Errorf("accepted %+v: %v", doc, err)
		}
	})
}

func TestSkipAFailingEvent(t *testing.T) {
	for _, kind := range []string{"at least once", "exactly once"} {
		withRepairCluster(t, func(d *repairCluster) {
			var sum atomic.Int64
			handle := func(_ context.Context, events []projection.Event) error {
				if slices.ContainsFunc(events, func(e projection.Event) bool { return e.Seq == 2 || e.Seq == 3 }) {
					return errors.New("no such product")
				}
				for _, e := range events {
					sum.Add(e.Seq)
				}
				return nil
			}
			handler, typ := projection.AtLeastOnce(handle, nil), ledger(0)
			if kind == "exactly once" {
				model, err := drivers.Stores["sqlite"].OpenSQL("sqlite:" + filepath.Join(t.TempDir(), "model.db"))
				d.check(err)
				defer model.Close()
				handler = projection.ExactlyOnce(model, func(ctx context.Context, _ *sql.Tx, e []projection.Event) error { return handle(ctx, e) }, nil)
			}
			deploy := func() {
				d.deploy(2, typ)
				d.project(0, typ, handler)
				d.project(1, typ, handler)
			}
			deploy()
			d.want("call ledger a add 4", 0)
			time.Sleep(20 * time.Second)
			d.want("why", exitProblem, `event 2 of "a"`, "troupe projections skip sums")
			d.want("projections skip -y sums a 3", exitFailure, "not retrying")
			d.want("projections skip -y sums a 2", 0)
			d.want("projections skip -y sums a 2", exitFailure, "not retrying")
			deploy()
			d.await("projections", `event 3 of "a"`)
			d.want("projections skip -y sums a 3 --addr 1", 0)
			d.await("projections --json", `"unread":0`)
			d.equal(kind, sum.Load(), int64(1+4))
			d.logged("has skipped an event", 2)
			d.stop()
		})
	}
}

func (d *repairCluster) project(node int, typ *entity.Type[int], h projection.Handler) {
	_, err := projection.Join(d.nodes.Node(node), typ.From(d.nodes.App(node)), projection.Config{Name: "sums", Handler: h, Workers: 1})
	d.check(err)
}

func TestRecipeForRemovingAProjection(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		var handled atomic.Int64
		typ := ledger(0)
		handler := projection.AtLeastOnce(func(_ context.Context, events []projection.Event) error {
			handled.Add(int64(len(events)))
			return nil
		}, func(context.Context) error {
			handled.Store(0)
			return nil
		})
		with := func(want int64) {
			d.deploy(2, typ)
			d.project(1, typ, handler)
			time.Sleep(30 * time.Second)
			d.want("projections", 0, "sums ledger running")
			d.equal("handled events", handled.Load(), want)
		}
		without := func() {
			d.deploy(2, typ)
			d.want("call ledger kept add 1", 0)
			d.want("call ledger gone add 10", 0)
			d.want("state erase -y ledger gone", 0)
			time.Sleep(2 * time.Minute)
			d.want("projections", 0, "sums ledger undeclared")
			d.want("why", exitProblem, "declared by no member", "troupe projections retire sums")
		}
		with(0)
		without()
		with(11) // a rollback misses nothing
		without()
		d.want("projections retire -y sums", 0, "sums is retired")
		time.Sleep(2 * time.Minute)
		d.want("why", 0)
		with(12) // this one misses the deleted events
		d.want("projections rebuild -y sums --addr 1", 0)
		d.equal("rebuilt", handled.Load(), int64(2))
	})
}

func TestRecipeForRemovingAType(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		k := newCustomers(true)
		d.deploy(1, k.Type, ledger(0))
		d.want(`call customer ann register "a@x"`, 0)
		d.want("call customer ann later 5", 0)
		d.deploy(1, ledger(0)) // too early
		time.Sleep(2 * time.Minute)
		d.want("why", exitProblem, "customer")
		d.deploy(1, k.Type, ledger(0))
		d.await("state get customer ann", `{"Email":"a@x","Balance":5}`)

		d.want("call customer ann later 5", 0)
		d.input = d.want("entities customer --json", 0)
		d.want("state erase -y customer --ids -", 0)
		d.deploy(1, ledger(0))
		time.Sleep(2 * time.Minute)
		d.want("why", 0)
		d.deploy(1, k.Type, ledger(0))
		d.want(`call customer bob register "a@x"`, 0)
		d.equal("after a late rollback", d.want("entities customer", 0), "bob\n")
	})
}
