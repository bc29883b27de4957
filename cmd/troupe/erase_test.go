//go:build full || acceptance

package main

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func TestATaskFinishesAfterErasingItsOwnEntity(t *testing.T) {
	type closing struct {
		Clicks  int
		Deletes bool
	}
	for _, arg := range []string{`{"Clicks":1}`, `{"Clicks":2}`, `{"Clicks":1,"Deletes":true}`} {
		withRepairCluster(t, func(d *repairCluster) {
			k, addresses, forget := newNewsletter(), newCustomers(false), entity.NewTask[string, bool]("forget")
			forgotten := entity.Method(k.Type, "forgotten", func(s *subscriber, _ entity.Ctx, _ entity.Result[bool]) (bool, error) {
				s.Address = "created again"
				return true, nil
			})
			entity.Method(k.Type, "close", func(_ *subscriber, c entity.Ctx, how closing) (bool, error) {
				for range how.Clicks {
					entity.Start(c, forget, c.ID(), forgotten)
				}
				if how.Deletes {
					c.Delete()
				}
				return true, nil
			})
			k.deploy(d, 2, addresses.Type, forget.Using(func(ctx context.Context, id string) (bool, error) {
				time.Sleep(2 * time.Second)
				err := k.From(ctx).Erase(ctx, id)
				time.Sleep(5 * time.Second)
				if err != nil || entity.TaskAttempt(ctx) == 1 { // the task must also be retried
					return false, entity.ErrTemporary
				}
				return true, addresses.From(ctx).Erase(ctx, id)
			}))
			d.want(`call customer ann register "ann@example.org"`, 0)
			d.want("limits pause -y mail", 0)
			d.want("call subscriber ann mail 1", 0)
			d.want("call subscriber ann close "+arg, 0)
			time.Sleep(time.Minute)
			d.want("state get customer ann", exitFailure, noState)
			d.want("state get subscriber ann", exitFailure, noState)
			d.equal("tasks are left", strings.Contains(d.want("tasks send", 0)+d.want("tasks forget", 0), "subscriber/ann"), false)
		})
	}
}

const keyedErasure = "/entity?type=subscriber&id=ann&key=k"

// registerAnn gives her a state, a task and a delayed message.
func registerAnn(d *repairCluster, k *newsletter) {
	d.want("limits pause -y mail", 0)
	d.want(`call subscriber ann move "Elm"`, 0)
	d.want("call subscriber ann mail 1", 0)
	d.check(k.move.SendAt(d.ctx, k.From(d.ctx), "ann", time.Now().Add(9*time.Hour), "Oak"))
	d.await("tasks send", "Dear ann")
}

func wantAnnRegistered(d *repairCluster) {
	d.t.Helper()
	time.Sleep(time.Second)
	d.want("state get subscriber ann", 0, "Elm")
	d.want("state show subscriber ann", 0, "Oak")
	d.equal("her tasks", strings.Count(d.want("tasks send", 0), "Dear ann"), 1)
}

func TestARepeatedErasureSparesANewRegistration(t *testing.T) {
	overHTTP := func(d *repairCluster, _ *newsletter) {
		d.equal("the status", d.request("DELETE", keyedErasure, ""), 200)
	}
	inGo := func(d *repairCluster, k *newsletter) { d.check(k.From(d.ctx).Erase(entity.WithKey(d.ctx, "k"), "ann")) }
	for _, erase := range []func(*repairCluster, *newsletter){overHTTP, inGo} {
		for _, existed := range []bool{true, false} {
			withRepairCluster(t, func(d *repairCluster) {
				k := newNewsletter(entity.Purge())
				k.deploy(d, 2)
				if existed {
					registerAnn(d, k)
					d.want(`call subscriber ann move "Elm" --key k`, 0) // a call may have the erasure's key
				}
				erase(d, k)
				d.want("state get subscriber ann", exitFailure, noState)
				k.deploy(d, 1)
				registerAnn(d, k)
				d.check(k.credit.SendDurable(d.ctx, k.From(d.ctx), "ann", 1))
				erase(d, k)
				wantAnnRegistered(d)
				d.want("dead-letters", 0, "account closed")
				d.equal("another key", d.request("DELETE", keyedErasure+"2", ""), 200)
				d.want("state get subscriber ann", exitFailure, noState)
			})
		}
	}
}

// A letterOutage is a store that cannot list dead letters while it is down.
type letterOutage struct {
	*store.Memory
	down atomic.Bool
}

func (s *letterOutage) DeadLetters(ctx context.Context, cluster string, after int64, limit int) ([]driver.Message, error) {
	if s.down.Load() {
		return nil, store.ErrUnknown
	}
	return s.Memory.DeadLetters(ctx, cluster, after, limit)
}

func TestARepeatCompletesAnErasureBesideANewRegistration(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		k, db := newNewsletter(), &letterOutage{Memory: store.NewMemory()}
		d.store = db
		k.deploy(d, 1)
		erase := func() error { return k.From(d.ctx).Erase(entity.WithKey(d.ctx, "k"), "ann") }
		registerAnn(d, k)
		d.check(k.credit.SendDurable(d.ctx, k.From(d.ctx), "ann", 4711))
		db.down.Store(true)
		d.is(erase(), store.ErrUnknown)
		db.down.Store(false)
		time.Sleep(time.Second)
		registerAnn(d, k)
		d.check(k.credit.SendDurable(d.ctx, k.From(d.ctx), "ann", 4712))
		d.await("dead-letters", "credit 4712")
		d.check(erase())
		wantAnnRegistered(d)
		d.equal("her dead letters", strings.Count(d.want("dead-letters", 0, "credit 4712"), "subscriber"), 1)
	})
}

func TestATableIsNotTakenForUnusedIDs(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		const erase, warning = "state erase -y customer --ignore-not-found --ids -", "warning: none of the"
		d.deploy(1, newCustomers(false).Type)
		for _, id := range []string{"ann", "auth0|7", "ann:cart", "bob"} {
			d.want("call customer "+id+" deposit 1", 0)
		}
		for _, d.input = range []string{"ID|Name\nann|Ann Lee\n", "Ann|ann", "bob\nann Ann", "|ann|", "auth0|7|Bob", "ann   Ann", "ann: Ann", "'ann'", "- ann", "Title\nExport\nann|Ann\nEnd"} {
			d.want(erase, exitUsage, "several columns")
		}
		for _, d.input = range []string{"nobody", "auth0|8", `"ann|Ann"`} {
			d.want(erase, 0, warning)
		}
		d.input = "ann:basket\nann:cart\nauth0|7"
		d.equal("a warning", strings.Contains(d.want(erase, 0, `"auth0|7": erased`), warning), false)
		d.want("state get customer ann", 0)
	})
}

func TestAValidLineDoesNotExcuseARow(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		const erase = "state erase -y customer --ignore-not-found --ids -"
		d.deploy(1, newCustomers(false).Type)
		for _, id := range []string{"user:17", "user:18", "bob", "ann:cart"} {
			d.want("call customer "+id+" deposit 1", 0)
		}
		for _, row := range []string{"user:18 Bob", "user:18:Bob", "Bob|user:18", "bob:Bob", "'user:18'"} {
			d.input = "user:17\n" + row
			d.want(erase, exitUsage, "several columns")
		}
		d.input = "user:17\nuser:19\nann:cart\nbob:cart"
		d.want(erase, 0, `"user:17": erased`)
		d.want("state get customer bob", 0)
	})
}

// An oldErasure is a store in which release 0.6.0 has erased each entity with the key "k", in Go and over HTTP.
type oldErasure struct{ *store.Memory }

func (s oldErasure) Results(ctx context.Context, r driver.TypeID, commands []driver.ResultQuery) ([]driver.Result, error) {
	found, err := s.Memory.Results(ctx, r, commands)
	sum := sha256.Sum256([]byte("troupe.repair:\x00"))
	success := append(sum[:16], 0)
	checksum := binary.BigEndian.AppendUint32(nil, crc32.Checksum(success, crc32.MakeTable(crc32.Castagnoli)))
	overHTTP := fmt.Sprintf("key:%x", sha256.Sum256([]byte(`"k" -1 `)))
	for i := range found {
		if key := commands[i].Key; key == "key:k" || key == overHTTP {
			found[i] = driver.Result{Key: key, Data: append(checksum, success...)}
		}
	}
	return found, err
}

func TestAnErasureHonorsAKeyOfRelease060(t *testing.T) {
	for _, options := range [][]entity.Option{nil, {entity.Purge()}} {
		withRepairCluster(t, func(d *repairCluster) {
			k := newNewsletter(options...)
			d.store = oldErasure{store.NewMemory()}
			k.deploy(d, 1)
			erase := func(key string) { d.check(k.From(d.ctx).Erase(entity.WithKey(d.ctx, key), "ann")) }
			registerAnn(d, k)
			erase("")
			time.Sleep(time.Hour)
			registerAnn(d, k)
			erase("k")
			d.equal("the status", d.request("DELETE", keyedErasure, ""), 200)
			wantAnnRegistered(d)
		})
	}
}
