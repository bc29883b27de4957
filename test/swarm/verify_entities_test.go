package swarm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/entity"
)

// checkStates checks balances, unique keys, indexes, locks and expiry.
func (v *verifier) checkStates() {
	balance, owners := 0, map[string]int{}
	for at, s := range v.states {
		k, want := &v.app.kinds[at%2], 0
		for _, entry := range s.Log {
			if a := v.effects[entry]; a != nil {
				want += a.balance
			}
		}
		balance += s.Balance
		if s.Balance != want || len(s.Open) > 0 {
			v.failf("state: a%d has a balance of %d instead of %d, and waits for %v", at, s.Balance, want, s.Open)
		}
		owners[fmt.Sprint(at%2, s.Name)]++
		if s.Name != "" && owners[fmt.Sprint(at%2, s.Name)] > 1 {
			v.failf("unique: two accounts have %s", s.Name)
		}
		p, _ := s.summary(entity.None{})
		for x, key := range map[*entity.Index[Account, Summary]]any{k.byBalance: s.Balance, k.byName: s.Name} {
			if x == nil {
				continue
			}
			v.mustAnswer("an index", func(ctx context.Context) error {
				all, err := collect(x.Find(ctx, k.client, entity.IndexQuery{}))
				keyed, keyErr := collect(x.Find(ctx, k.client, entity.IndexQuery{Prefix: entity.IndexKey{key}}))
				own := slices.DeleteFunc(append(all, keyed...), func(e entity.IndexEntry[Summary]) bool { return e.ID != idOf(at) })
				if key == "" && len(own) > 0 || key != "" && (len(own) != 2 || fmt.Sprint(own[0].Value) != fmt.Sprint(p)) {
					v.failf("index: a%d is %v, and its entries are %v", at, p, own)
				}
				return errors.Join(err, keyErr)
			})
		}
	}
	if balance != 0 {
		v.failf("balance: the accounts sum to %d", balance)
	}
	if v.on["txn"] { // no lock is left
		v.mustAnswer("an audit", func(ctx context.Context) error { return v.auditAt(ctx, v.app, int(v.seed%accounts)) })
	}
	if v.on["tickets"] {
		v.mustAnswer("tickets", func(ctx context.Context) error {
			ids, err := collect(v.app.ticketClient.IDs(ctx, ""))
			seats, findErr := collect(v.app.bySeat.Find(ctx, v.app.ticketClient, entity.IndexQuery{}))
			if len(ids)+len(seats) > 0 {
				v.failf("expiry: %v will never expire; the index has %v", ids, seats)
			}
			return errors.Join(err, findErr)
		})
	}
}

// checkWatches checks that a transaction wakes them, since their periodic renewal would hide a lost wake-up.
func (v *verifier) checkWatches() {
	if !v.on["txn"] || !v.on["watch"] {
		return
	}
	v.mustAnswer("a transaction", func(ctx context.Context) error {
		_, err := v.app.method(v.effects["all"])(ctx, v.app.kinds[0].client, idOf(0), Arg{Effect: "all"})
		return err
	})
	time.Sleep(time.Second)
	var behind []int
	v.locked(func() {
		for _, seen := range v.watchers {
			if seen.pos <= len(v.states[seen.at].Log) {
				behind = append(behind, seen.at)
			}
		}
	})
	if len(behind) > 0 {
		v.failf("watch: those of the accounts %v lack a change after a second", behind)
	}
}

// downingMargin is how long the in-memory entities of an evicted node have no owner. It may outlast all other work.
const downingMargin = 21 * time.Second

// silenceLimit is how long a connection stays listed if its node has ended before the others learned of it. They never
// remove such a node, so only its silence drops the connection. A move of the entity starts that time again.
const silenceLimit = 75 * time.Second

// checkLive checks that every open connection is listed, and still gets pushes.
func (v *verifier) checkLive() {
	last := map[string]int{}
	for at := 0; v.on["live"] && at < accounts; at++ {
		k := &v.app.kinds[at%2]
		v.mustAnswer("a push", func(ctx context.Context) error {
			r, err := k.do[variant{}](ctx, k.client, idOf(at), Arg{Effect: "last", Mark: true})
			last[idOf(at)] = r.Pos
			return err
		})
	}
	for n := 0; v.on["room"] && n < 2; n++ {
		id := fmt.Sprint("r", n)
		time.Sleep(time.Until(time.Unix(0, v.evicted.Load()).Add(downingMargin)))
		if n == 0 && v.disowned.Load() {
			time.Sleep(silenceLimit)
		}
		v.mustAnswer(id, func(ctx context.Context) (err error) {
			var r Room
			listed := v.await(5*time.Second, time.Second, func() bool {
				r, err = v.app.look(ctx, v.app.rooms, id, entity.None{})
				return slices.Equal(r.Online, v.guests(id))
			})
			if !listed {
				v.failf("presence: %s lists %v, want %v", id, r.Online, v.guests(id))
			}
			if said := v.said[n]; v.graceful() && (r.Said < said.sure || r.Said > said.sure+said.unsure) {
				v.failf("move: %s has counted %d of %v calls", id, r.Said, said)
			}
			if err == nil {
				last[id], err = v.app.say(ctx, v.app.rooms, id, entity.None{})
			}
			return err
		})
	}
	var behind []string
	v.await(5*time.Second, 100*time.Millisecond, func() bool {
		behind = nil
		v.locked(func() {
			for _, l := range v.listeners {
				if !l.ended && l.to[0] == 't' && l.heard && v.faultless() {
					behind = append(behind, fmt.Sprintf("%s has outlived %s", l.name, l.to))
				} else if !l.ended && l.to[0] != 't' && l.pos != last[l.to] {
					behind = append(behind, fmt.Sprintf("%s of %s is at %d of %d, reset %v", l.name, l.to, l.pos, last[l.to], l.reset))
				}
			}
		})
		return len(behind) == 0
	})
	if len(behind) > 0 {
		v.failf("push: %v", behind)
	}
}
