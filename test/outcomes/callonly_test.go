package outcomes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func onEachPlacement(t *testing.T, test func(*testing.T, entity.Sharding)) {
	for placement, sharding := range placements {
		t.Run(placement, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, sharding()) })
		})
	}
}

func TestNoAcknowledgedSendIsLostWhenTheOnlyHostRestarts(t *testing.T) {
	onEachPlacement(t, func(t *testing.T, sharding entity.Sharding) {
		s := newSite(t, sharding).start(1)
		job := s.callOnly()
		var senders sync.WaitGroup
		for i := range 10 {
			senders.Go(func() {
				for n := range 40 {
					err := s.memory.send(t.Context(), job, fmt.Sprint(i), entry{Number: n, Takes: 100 * time.Millisecond})
					if err == nil && !slices.Contains(s.applied(s.memory, fmt.Sprint(i)), n) {
						t.Errorf("send %d to %d has returned nil before its method has run", n, i)
					}
				}
			})
		}
		time.Sleep(time.Second)
		must(t, s.Leave(0))
		must(t, s.Restart(0))
		senders.Wait()
	})
}

func TestASendThatNoMemberServesIsNotAcknowledged(t *testing.T) {
	onEachPlacement(t, func(t *testing.T, sharding entity.Sharding) {
		s := newSite(t, sharding).start(1)
		job := s.callOnly()
		must(t, s.Leave(0))
		if err := s.memory.send(t.Context(), job, "a", entry{Number: 1}); entity.OutcomeOf(err) != entity.Unknown {
			t.Errorf("got %v, want an unknown outcome", err)
		}
		if err := job.node.Leave(t.Context()); err == nil {
			t.Error("the job has left without an error, although no member has its message")
		}
	})
}

func TestSendsThatTimeOutOutliveTheirJob(t *testing.T) {
	onEachPlacement(t, func(t *testing.T, sharding entity.Sharding) {
		s := newSite(t, sharding).start(3)
		owner, job := s.owner(s.memory, "a"), s.callOnly()
		must(t, s.memory.send(t.Context(), job, "a", entry{Number: 1}))
		s.Kill(owner)
		for n := 2; n <= 5; n++ {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			_ = s.memory.send(ctx, job, "a", entry{Number: n}) // it times out
			cancel()
		}
		must(t, job.node.Leave(t.Context()))
		time.Sleep(time.Minute)
		wantInOrder(t, s.applied(s.memory, "a"), 5)
	})
}

func TestCallsAreNotRejectedWhileTheirHostsAreCutApart(t *testing.T) {
	onEachPlacement(t, func(t *testing.T, sharding entity.Sharding) {
		sharding.DeliverWithin = 2 * time.Second
		s := newSite(t, sharding).start(2)
		client := s.durable.typ.From(s.callOnly().ctx).WithTimeout(20 * time.Second)
		var calls sync.WaitGroup
		for i := range 16 {
			s.owner(s.durable, fmt.Sprint(i))
			calls.Go(func() {
				time.Sleep(time.Second)
				if _, err := s.durable.append(t.Context(), client, fmt.Sprint(i), entry{Takes: 6 * time.Second}); entity.OutcomeOf(err) == entity.Rejected {
					t.Errorf("a call that its method accepts is rejected: %v", err)
				}
			})
		}
		time.Sleep(1100 * time.Millisecond)
		s.Partition(0)
		time.Sleep(2900 * time.Millisecond)
		s.Heal()
		calls.Wait()
	})
}

func TestCachedViewsOfACallOnlyNodeSurviveCrashes(t *testing.T) {
	onEachPlacement(t, func(t *testing.T, sharding entity.Sharding) {
		s := newSite(t, sharding).start(3)
		client := s.durable.typ.From(s.callOnly().ctx).WithMaxAge(50 * time.Millisecond).WithTimeout(time.Minute)
		var readers sync.WaitGroup
		for i := range 8 {
			readers.Go(func() {
				for range 200 {
					if _, err := s.durable.read(t.Context(), client, fmt.Sprint(i), entity.None{}); err != nil {
						t.Error(err)
					}
					time.Sleep(200 * time.Millisecond)
				}
			})
		}
		time.Sleep(time.Second)
		s.inTurn(s.Kill)
		readers.Wait()
	})
}

// refusedCommits finds every write too large.
type refusedCommits struct{ *store.Memory }

func (refusedCommits) Commit(_ context.Context, b driver.Batch) error {
	refusals := driver.Refusals{}
	for i := range b.Writes {
		refusals[i] = fmt.Errorf("%w: the write is too large", store.ErrBadArgument)
	}
	return refusals
}

func TestARefusedCommitIsRejectedOnEveryNode(t *testing.T) {
	onEachPlacement(t, func(t *testing.T, sharding entity.Sharding) {
		s := newSite(t, sharding)
		s.served = refusedCommits{s.db}
		job := s.start(2).callOnly()
		errs := map[string]error{"a call-only node's send": s.durable.send(t.Context(), job, "a", entry{})}
		for caller, a := range map[string]app{"node 0": s.App(0), "node 1": s.App(1), "a call-only node": job} {
			_, errs[caller] = s.durable.append(t.Context(), s.durable.typ.From(a.ctx).WithTimeout(time.Minute), "a", entry{})
		}
		for caller, err := range errs {
			if !errors.Is(err, store.ErrBadArgument) || entity.OutcomeOf(err) != entity.Rejected {
				t.Errorf("%s: got %v (%v), want the store's refusal as a rejection", caller, err, entity.OutcomeOf(err))
			}
		}
	})
}

func TestWhyNamesAHostThatACallOnlyNodeCannotDial(t *testing.T) {
	onEachPlacement(t, func(t *testing.T, sharding entity.Sharding) {
		s := newSite(t, sharding).start(3)
		host, job := s.Address(s.owner(s.memory, "a")), s.callOnly()
		s.Network().Refuse(job.node.ID().Address, host)
		s.Network().Reset(job.node.ID().Address, host)
		client := s.memory.typ.From(job.ctx)
		if _, err := s.memory.append(t.Context(), client, "a", entry{}); err == nil {
			t.Fatal("the call has reached its host")
		}
		time.Sleep(20 * time.Second)
		if why := job.node.Why().String(); !strings.Contains(why, host.String()) || !strings.Contains(why, "dial every member") {
			t.Errorf("/why does not name %v and the remedy:\n%s", host, why)
		}
		s.Network().Heal(job.node.ID().Address, host)
		_, err := s.memory.append(t.Context(), client, "a", entry{})
		must(t, err)
		time.Sleep(time.Second)
		if why := job.node.Why(); len(why.Waits) > 0 {
			t.Errorf("after the repair:\n%s", why)
		}
	})
}

func TestACallOnlyNodeReachesATypeThatIsDeliveredAtMostOnce(t *testing.T) {
	onEachPlacement(t, func(t *testing.T, sharding entity.Sharding) {
		sharding.Delivery = shard.AtMostOnce
		s := newSite(t, sharding).start(3)
		job := s.callOnly()
		for n := 1; n <= 20; n++ {
			must(t, s.memory.send(t.Context(), job, "a", entry{Number: n}))
		}
		wantInOrder(t, s.applied(s.memory, "a"), 20)
	})
}

// A call-only node's calls wait for a handoff that a slow method delays beyond DeliverWithin.
func TestACallOnlyNodeWaitsForASlowHandoff(t *testing.T) {
	onEachPlacement(t, func(t *testing.T, sharding entity.Sharding) {
		sharding.Shards, sharding.DeliverWithin = 1, 3*time.Second
		s := newSite(t, sharding).start(3)
		a := s.owner(s.memory, "a")
		must(t, s.memory.send(t.Context(), s.App(a), "slow", entry{Takes: 15 * time.Second}))
		var all sync.WaitGroup
		all.Go(func() { must(t, s.Leave(a)) })
		time.Sleep(time.Second)
		for who, from := range map[string]app{"member": s.App((a + 1) % 3), "job": s.callOnly()} {
			all.Go(func() {
				_, err := s.memory.append(t.Context(), s.memory.typ.From(from.ctx).WithTimeout(time.Minute), who, entry{})
				if err != nil {
					t.Error(who, err)
				}
			})
		}
		all.Wait()
		time.Sleep(time.Minute)
	})
}
