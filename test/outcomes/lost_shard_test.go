package outcomes

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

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
