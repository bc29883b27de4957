package outcomes

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
)

// The owner's node loses its lease while a method runs on, and keeps sending.
func TestALostShardsMessagesKeepTheirOrder(t *testing.T) {
	for _, typ := range []string{"in memory", "live", "durable"} {
		for _, takes := range []time.Duration{2 * time.Second, 5 * time.Second, 12 * time.Second, 10 * time.Minute} {
			for _, isDraining := range []bool{false, true} {
				t.Run(name(typ, takes, isDraining), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { loseShard(t, typ, takes, isDraining) })
				})
			}
		}
	}
}

func loseShard(t *testing.T, typ string, takes time.Duration, isDraining bool) {
	const sends = 150
	t.Cleanup(func() { time.Sleep(takes) })
	s := newSite(t, entity.Sharding{Shards: 1, Ring: new(shard.Ring)})
	k := s.memory
	switch typ {
	case "live":
		entity.OnActivate(k.typ, func(*ledger, entity.Ctx) (func(), error) { return nil, nil })
	case "durable":
		k = s.durable
	}
	// Only the first run is slow, so that the test can tell whether the next owner has waited for it.
	var once sync.Once
	slow := entity.Method(k.typ, "slow", func(l *ledger, c entity.Ctx, e entry) (int, error) {
		isFirst := false
		once.Do(func() { isFirst = true })
		s.begin(c.ID(), e.Number)
		if isFirst {
			time.Sleep(takes)
		}
		return appendEntry(l, c, e)
	})
	owner := s.start(2).owner(k, "a")
	host := s.App(owner)
	drain := func() { must(t, shard.Drain(t.Context(), host.node, host.node.ID())) }
	var operator sync.WaitGroup
	operator.Go(func() {
		time.Sleep(250 * time.Millisecond)
		if isDraining {
			drain()
			time.Sleep(2 * time.Second)
		}
		s.conns[owner].isDown.Store(true)
		time.Sleep(4 * time.Second)
		drain() // so that the shard does not come back to the hung entity
		s.conns[owner].isDown.Store(false)
	})
	must(t, kind{typ: k.typ, append: slow}.send(t.Context(), host, "a", entry{Number: 1}))
	for n := 2; n <= sends; n++ {
		must(t, k.send(t.Context(), host, "a", entry{Number: n}))
		time.Sleep(100 * time.Millisecond)
	}
	operator.Wait()
	time.Sleep(time.Second)
	wantInOrder(t, s.applied(k, "a"), sends)
	time.Sleep(takes + time.Minute)
	wantInOrder(t, s.applied(k, "a"), sends)
}

func TestACallInTheMailboxOfALostShardDoesNotWaitForAHungMethod(t *testing.T) {
	for _, isDurable := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const hangs = 10 * time.Minute
			t.Cleanup(func() { time.Sleep(hangs) })
			s := newSite(t, entity.Sharding{Shards: 1, Ring: new(shard.Ring)}).start(2)
			k := s.memory
			if isDurable {
				k = s.durable
			}
			owner := s.owner(k, "a")
			host := s.App(owner)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, _ = k.append(ctx, k.typ.From(host.ctx), "a", entry{Number: 1, Takes: hangs}) // it times out
			s.conns[owner].isDown.Store(true)
			_, err := k.append(t.Context(), k.typ.From(host.ctx).WithTimeout(10*time.Second), "a", entry{Number: 2})
			must(t, err)
		})
	}
}

// A node loses its shard while one method runs on. The next owner fails before that method ends, and the shard returns.
func TestNoSendIsLostWhenAShardReturnsBehindASlowMethod(t *testing.T) {
	for _, fails := range []string{"kill", "database"} {
		for _, slowID := range []string{"neighbour", "a"} {
			for _, takes := range []time.Duration{15 * time.Second, 60 * time.Second} {
				t.Run(name(fails, slowID, takes), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						s := newSite(t, entity.Sharding{Shards: 1, Ring: new(shard.Ring)})
						var isLater atomic.Bool
						slow := entity.Method(s.durable.typ, "slow", func(*ledger, entity.Ctx, entry) (int, error) {
							if !isLater.Swap(true) {
								time.Sleep(takes)
							}
							return 0, nil
						})
						a := s.start(2).owner(s.durable, "a")
						s.owner(s.durable, slowID)
						host := s.App(a)
						client := s.durable.typ.From(host.ctx)
						must(t, slow.Tell(t.Context(), client, slowID, entry{}))
						send := func(from, to int) {
							for n := from; n <= to; n++ {
								must(t, s.durable.send(t.Context(), host, "a", entry{Number: n, Takes: 300 * time.Millisecond}))
							}
						}
						send(1, 60)
						s.conns[a].isDown.Store(true)
						time.Sleep(6 * time.Second)
						send(61, 65)
						time.Sleep(time.Second)
						if fails == "kill" {
							s.Kill(1 - a)
						} else {
							s.conns[1-a].isDown.Store(true)
						}
						s.conns[a].isDown.Store(false)
						time.Sleep(2 * time.Minute)
						send(66, 70)
						time.Sleep(10 * time.Minute)
						log, err := s.durable.read(t.Context(), client, "a", entity.None{})
						must(t, err)
						wantInOrder(t, log, 70)
					})
				})
			}
		}
	}
}

// OnActivate sends its entity five messages. The shard is lost while the first one runs.
func TestAnEntitysOwnMessagesKeepTheirOrderOnALostShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, entity.Sharding{Shards: 1, Ring: new(shard.Ring)})
		var isLater, isPlanned atomic.Bool
		step := entity.Method(s.durable.typ, "step", func(l *ledger, c entity.Ctx, e entry) (int, error) {
			if !isLater.Swap(true) {
				time.Sleep(12 * time.Second)
			}
			return appendEntry(l, c, e)
		})
		entity.OnActivate(s.durable.typ, func(_ *ledger, c entity.Ctx) (func(), error) {
			if !isPlanned.Swap(true) {
				for n := 1; n <= 5; n++ {
					if err := step.Send(c, s.durable.typ.From(c), c.ID(), entry{Number: n}); err != nil {
						return nil, err
					}
				}
			}
			return nil, nil
		})
		s.start(2)
		a := s.owner(s.memory, "a")
		must(t, s.durable.send(t.Context(), s.App(a), "a", entry{Reject: true}))
		time.Sleep(time.Second)
		client := s.durable.typ.From(s.App(a).ctx)
		home, _ := client.Region().Home(client.Region().ShardOf("a"))
		a = s.Index(home)
		s.conns[a].isDown.Store(true)
		time.Sleep(6 * time.Second)
		_, err := s.durable.read(t.Context(), s.durable.typ.From(s.App(a).ctx).WithTimeout(time.Minute), "a", entity.None{})
		must(t, err)
		time.Sleep(30 * time.Second)
		s.conns[a].isDown.Store(false)
		time.Sleep(time.Minute)
		wantInOrder(t, s.applied(s.durable, "a"), 5)
	})
}

// A producer retries refused sends. Each message makes the entity send itself one more.
func TestABurstOfLocalSendsKeepsNoCallOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, entity.Sharding{Shards: 1, Mailbox: 200})
		work := entity.Method(s.durable.typ, "work", func(l *ledger, c entity.Ctx, e entry) (int, error) {
			time.Sleep(time.Millisecond)
			if e.Number%100 == 0 {
				return 0, s.durable.append.Send(c, s.durable.typ.From(c), c.ID(), entry{Number: e.Number / 100})
			}
			return 0, nil
		})
		s.start(1).owner(s.durable, "a")
		client := s.durable.typ.From(s.App(0).ctx)
		for n := 1; n <= 3000; n++ {
			for errors.Is(work.Tell(t.Context(), client, "a", entry{Number: n}), actor.ErrFull) {
				time.Sleep(time.Second)
			}
		}
		time.Sleep(100 * time.Millisecond)
		_, err := s.durable.read(t.Context(), client, "a", entity.None{})
		if err != nil {
			t.Error("a call after the burst:", err)
		}
		time.Sleep(time.Minute)
		wantInOrder(t, s.applied(s.durable, "a"), 30)
	})
}
