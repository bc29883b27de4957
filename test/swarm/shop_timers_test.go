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

// deliverWithin is the default of Sharding.DeliverWithin. No message may be dropped sooner.
const deliverWithin = 5 * time.Minute

// A ticker is an entity that gets numbered messages, from 1 on.
type ticker struct {
	began   time.Time // when the first was sent
	highest int       // of the handled numbers
}

// joinTicker joins an in-memory type that checks its messages for order and gaps. Both checks hold through failures too.
func (s *shop) joinTicker() error {
	l, t := s.life, entity.InMemory[Record]("ticker")
	s.tick = entity.Method(t, "tick", func(_ *Record, c entity.Ctx, n int) (none, error) {
		var before ticker
		l.locked(func() {
			before = l.ticks[c.ID()]
			l.ticks[c.ID()] = ticker{before.began, max(before.highest, n)}
		})
		switch isNew := l.firstTime(fmt.Sprint(c.ID(), " ", n)); {
		case isNew && n < before.highest:
			l.failf("order: %s gets message %d after %d", c.ID(), n, before.highest)
		case n > before.highest+1 && time.Since(before.began) < deliverWithin:
			l.failf("lost: %s gets message %d after %d, so those in between are lost or overtaken", c.ID(), n, before.highest)
		}
		return none{}, nil
	})
	return s.tickers.join(s, t)
}

// sendTicks sends numbered messages from the call-only node, while an operator moves their shard or replaces a member.
// Each send waits for its method. If its deadline is short, several messages are on their way at once.
func (l *lifetime) sendTicks(random *rand.Rand) {
	s, id := l.outsider.Load(), fmt.Sprintf("ticker-%08x", random.Uint32())
	region, node := l.member(random).tickers.Region(), random.IntN(l.nodes)
	ctx, cancel := context.WithTimeout(l.ctx, 5*time.Second)
	defer cancel()
	disturb := func() { _ = region.Move(ctx, region.ShardOf(id), l.cluster.Address(node)) } // it may be refused
	if l.calm.Load() && random.IntN(2) == 0 {
		disturb = func() { l.rollOut(fault{kind: "leave", node: node}) }
	}
	began, within := time.Now(), pick(random, time.Millisecond, 50*time.Millisecond, 5*time.Second)
	l.locked(func() { l.ticks[id] = ticker{began: began} })
	for n := 1; n <= 200 && s != nil && time.Since(began) < 20*time.Second; n++ {
		if n == 3 {
			l.clients.Go(disturb)
		}
		if l.sendTick(s, id, n, within) == entity.NotHandled || s.conn.Dead.Load() {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// sendTick gives each message its own deadline. After an unknown outcome, the message must stay on its way.
func (l *lifetime) sendTick(s *shop, id string, n int, within time.Duration) entity.Outcome {
	ctx, cancel := context.WithTimeout(l.ctx, within)
	defer cancel()
	err := s.tick.Tell(ctx, s.tickers.Client, id, n)
	var highest int
	l.locked(func() { highest = l.ticks[id].highest })
	if err == nil && highest < n {
		l.failf("outcome: the send of message %d to %s has returned before its method has run", n, id)
	}
	return entity.OutcomeOf(err)
}
