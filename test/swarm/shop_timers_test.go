//go:build full || acceptance

package swarm

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/driver"
)

type timersAPI struct {
	alarms, coupons, tickers recordType
	setAlarm, issue          recordOp
	tick                     entity.Op[Record, int, none]
}

// joinAlarms joins a type with a repeating reminder on each shard. It gets no call after the start, so no traffic mends its routes.
func (s *shop) joinAlarms() error {
	l, t := s.life, entity.Stored[Record]("alarm")
	ring := entity.Method(t, "ring", func(_ *Record, c entity.Ctx, _ string) (none, error) {
		l.locked(func() { l.rang[c.ID()] = time.Now() })
		return none{}, nil
	})
	s.setAlarm = entity.Method(t, "set", func(r *Record, c entity.Ctx, _ string) (none, error) {
		ring.Remind(c, "ring", deliver.Every(3*time.Second), "")
		return r.add(c, "set")
	})
	return s.alarms.join(s, t)
}

func (l *lifetime) setAlarms() {
	s, byShard := l.cluster.App(0).shop, map[string]string{}
	for i := 0; len(byShard) < l.shards; i++ {
		id := fmt.Sprint("alarm-", i)
		byShard[s.alarms.Region().ShardOf(id)] = id
	}
	for _, id := range byShard {
		l.locked(func() { l.rang[id] = time.Now() })
		l.mustAnswer(id, func(ctx context.Context) error { return s.setAlarm.SendDurable(ctx, s.alarms.Client, id, "") })
	}
}

// joinCoupons joins a type that expires, and that some releases lack.
func (s *shop) joinCoupons() error {
	if !s.code.coupons {
		return nil
	}
	t := entity.Stored[Record]("coupon", entity.Expire(keyTTL))
	s.issue = entity.Method(t, "issue", (*Record).add)
	return s.coupons.join(s, t)
}

func couponID(i int) string { return fmt.Sprint("coupon-", i) }

func (l *lifetime) issueCoupon(random *rand.Rand) {
	i, began := random.IntN(len(l.coupons)), time.Now()
	outcome := l.request(random, couponID(i), "issue", "", func(ctx context.Context, s *shop) error {
		if !s.code.coupons {
			return errRefused
		}
		_, err := s.issue(ctx, s.coupons.Client, couponID(i), "issued")
		return err
	})
	if outcome == entity.Succeeded {
		l.locked(func() { l.coupons[i] = began })
	}
}

// checkCoupons checks that none expires early, and that each has a reminder within one period. A crash may restart the period.
func (l *lifetime) checkCoupons(s *shop) {
	for i := 0; i < len(l.coupons) && s.code.coupons; i++ {
		age, exists := time.Since(l.coupons[i]), len(l.entriesOf(s.coupons, couponID(i))) > 0
		willExpire := slices.ContainsFunc(l.messages(), func(m driver.Message) bool {
			return m.Entity == couponID(i) && m.Due <= time.Now().Add(keyTTL).UnixMicro()
		})
		if !exists && age < keyTTL || exists && !willExpire {
			l.failf("expiry: %s exists: %v, %v after it was issued", couponID(i), exists, age)
		}
	}
}

// joinTicker joins an in-memory type that checks the order of its messages. It holds through failures too.
func (s *shop) joinTicker() error {
	l, t := s.life, entity.InMemory[Record]("ticker")
	s.tick = entity.Method(t, "tick", func(_ *Record, c entity.Ctx, n int) (none, error) {
		var highest int
		l.locked(func() { highest, l.ticks[c.ID()] = l.ticks[c.ID()], max(l.ticks[c.ID()], n) })
		isNew := l.firstTime(fmt.Sprint(c.ID(), " ", n))
		if isNew && n < highest {
			l.failf("order: %s gets message %d after %d", c.ID(), n, highest)
		}
		return none{}, nil
	})
	return s.tickers.join(s, t)
}

// sendTicks sends numbered messages from the call-only node, while an operator moves their shard or replaces a member.
func (l *lifetime) sendTicks(random *rand.Rand) {
	s, id := l.outsider.Load(), fmt.Sprintf("ticker-%08x", random.Uint32())
	region, node := l.member(random).tickers.Region(), random.IntN(l.nodes)
	ctx, cancel := context.WithTimeout(l.ctx, 5*time.Second)
	defer cancel()
	disturb := func() { _ = region.Move(ctx, region.ShardOf(id), l.cluster.Address(node)) } // it may be refused
	if l.calm.Load() && random.IntN(2) == 0 {
		disturb = func() { l.rollOut(fault{kind: "leave", node: node}) }
	}
	for n := 0; n < 200 && s != nil; n++ {
		if n == 2 {
			l.clients.Go(disturb)
		}
		if err := l.sendTick(s, id, n); err != nil {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// sendTick gives each message its own deadline.
func (l *lifetime) sendTick(s *shop, id string, n int) error {
	ctx, cancel := context.WithTimeout(l.ctx, 5*time.Second)
	defer cancel()
	return s.tick.Tell(ctx, s.tickers.Client, id, n)
}
