//go:build full || acceptance

package entity_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/troupetest"
)

// A hotel books rooms. A pouch's Email is its room.
type hotel struct {
	*bank
	byRoom      *entity.Index[pouch, int]
	enter, book script
	executions  atomic.Int64
}

func newHotel(b *bank) *hotel {
	h := &hotel{bank: b}
	h.byRoom = entity.NewIndex(b.typ, "room", func(p *pouch) (keys []entity.IndexKey, gain int) {
		if p.Email != "" {
			keys = []entity.IndexKey{{p.Email}}
		}
		return keys, p.Gain
	})
	h.enter = b.method(func(p *pouch, c entity.Ctx, room string) (int, error) { b.change(p, c, room); return 0, nil })
	h.book = b.transaction(func(p *pouch, c entity.Ctx, room string) (int, error) {
		h.executions.Add(1)
		defer time.Sleep(10 * time.Millisecond)
		for _, err := range h.byRoom.Find(c, b.typ.On(c), entity.IndexQuery{Prefix: entity.IndexKey{room}}) {
			return 0, cmp.Or[error](err, errOverfull)
		}
		b.change(p, c, room)
		return 0, nil
	})
	return h
}

func (h *hotel) list(c entity.Ctx, reverse bool) (all []string) {
	for e, err := range h.byRoom.Find(c, h.typ.On(c), entity.IndexQuery{Reverse: reverse}) {
		all = append(all, fmt.Sprint(ok(e, err).ID, "=", e.Value))
	}
	return all
}

func TestTransactionCommitsOnlyIfFindIsStillRight(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		h := newHotel(b)
		agent := b.transaction(func(_ *pouch, c entity.Ctx, room string) (int, error) {
			return h.book(c, b.typ.On(c), "for "+c.ID(), room)
		})
		b.start()
		for room, op := range map[string]script{"101": h.book, "102": agent} {
			var booked atomic.Int64
			allAtOnce(8, func(i int) {
				_, err := b.run(op, fmt.Sprint(room, i), room)
				if !errors.Is(err, errOverfull) {
					equal(t, err, nil)
					booked.Add(1)
				}
			})
			equal(t, booked.Load(), 1)
		}
		h.executions.Store(0)
		allAtOnce(8, func(i int) { ok(b.run(h.book, fmt.Sprint("apart", i), fmt.Sprint(200+i))) })
		equal(t, h.executions.Swap(0), 8)

		ok(b.run(h.enter, "bob", "103"))
		time.AfterFunc(time.Millisecond, func() { ok(b.run(h.enter, "cy", "103")) }) // after the entry at which the loop has stopped
		_, err := b.run(h.book, "ann", "103")
		equal(t, errors.Is(err, errOverfull) && h.executions.Load() == 1, true)

		ok(b.run(h.enter, "bob", "104"))
		time.AfterFunc(time.Millisecond, func() { ok(b.run(h.enter, "bob", "")) }) // a rejection is checked too
		ok(b.run(h.book, "ann", "104"))
	})
}

func TestTransactionFindsItsOwnChanges(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		h := newHotel(b)
		var inParticipant, forward, backward, committed []string
		look := b.method(func(_ *pouch, c entity.Ctx, _ string) (int, error) { inParticipant = h.list(c, false); return 0, nil })
		erase := b.method(func(_ *pouch, c entity.Ctx, _ string) (int, error) { c.Delete(); return 0, nil })
		shuffle := b.transaction(func(p *pouch, c entity.Ctx, _ string) (int, error) {
			for i := range 70 {
				ok(h.enter(c, b.typ.On(c), fmt.Sprint("g", i), []string{"", "", "170", "0", "9"}[i%5]))
			}
			ok(b.add(c, b.typ.On(c), "g80", 7))
			ok(erase(c, b.typ.On(c), "g81", ""))
			ok(look(c, b.typ.On(c), "bob", ""))
			b.change(p, c, "99")
			forward, backward = h.list(c, false), h.list(c, true)
			return 0, nil
		})
		after := b.method(func(_ *pouch, c entity.Ctx, _ string) (int, error) { committed = h.list(c, false); return 0, nil })
		b.start()
		allAtOnce(150, func(i int) { ok(b.run(h.enter, fmt.Sprint("g", i), fmt.Sprint(100+i))) })
		ok(b.run(shuffle, "ann", ""))
		ok(b.run(after, "ann", ""))
		slices.Reverse(backward)
		equal(t, len(committed), 150-28-1+1)
		for _, got := range [][]string{forward, backward, append(inParticipant, "ann=0")} {
			equal(t, fmt.Sprint(got), fmt.Sprint(committed))
		}
	})
}

// unisolatedStore cannot check a transaction's reads at its commit, like Cassandra.
type unisolatedStore struct{ *bankStore }

func (unisolatedStore) Isolates() bool { return false }

func TestAnIndexedTypeMustChooseItsFindWithoutAnIsolator(t *testing.T) {
	bubble(t, "memory", func(t *testing.T) {
		db := unisolatedStore{newBank(t, false).db}
		node := troupetest.New[int](t, 1, nil, func(_ int, c *troupe.Config) { c.Store = db }).Node(0)
		stays := entity.Stored[int]("stay") // a transaction of any other type could read its index
		entity.NewIndex(stays, "room", func(room *int) ([]entity.IndexKey, int) { return []entity.IndexKey{{*room}}, 0 })
		_, err := stays.Join(node)
		for _, option := range []string{"entity.StrictFind()", "entity.UncheckedFind()"} {
			equal(t, strings.Contains(fmt.Sprint(err), option), true)
		}
		ok(entity.Stored[int]("without-an-index").Join(node))
	})
}

func TestTransactionFindWithoutAnIsolator(t *testing.T) {
	for _, strict := range []bool{false, true} {
		bubble(t, strict, func(t *testing.T) {
			choice := entity.UncheckedFind()
			if strict {
				choice = entity.StrictFind()
			}
			h := newHotel(newBank(t, false, choice))
			h.start(func(_ int, c *troupe.Config) { c.Store = unisolatedStore{h.db} })
			for _, room := range []string{"1", "2"} {
				_, err := h.run(h.book, "cy", room)
				equal(t, [2]bool{err == nil, strings.Contains(fmt.Sprint(err), "StrictFind") && errors.Is(err, entity.ErrTemporary)}, [2]bool{!strict, strict})
			}
		})
	}
}

func TestTransactionStrictFindWithAnIsolator(t *testing.T) {
	bubble(t, "memory", func(t *testing.T) {
		h := newHotel(newBank(t, false, entity.StrictFind()))
		h.start()
		_, err := h.run(h.book, "cy", "1")
		equal(t, err, nil)
	})
}

// Each counts one range and enters the other. An entity that returns after its deletion counts as a new entry.
func TestTransactionsHaveNoWriteSkewOverRanges(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		h := newHotel(b)
		erase := b.method(func(_ *pouch, c entity.Ctx, _ string) (int, error) { c.Delete(); return 0, nil })
		count := b.transaction(func(p *pouch, c entity.Ctx, rooms string) (n int, _ error) {
			for e, err := range h.byRoom.Find(c, b.typ.On(c), entity.IndexQuery{From: rooms[:1], To: rooms[:1] + "z"}) {
				ok(e, err)
				n++
			}
			time.Sleep(5 * time.Millisecond)
			b.change(p, c, rooms[1:])
			return n, nil
		})
		b.start()
		for others := range 3 {
			var seen [2]int
			ids := []string{"ann", "bob"}
			allAtOnce(2, func(i int) { seen[i] = ok(b.run(count, ids[i], []string{"ab1", "ba9"}[i])) })
			equal(t, seen[0]+seen[1], others+1)
			allAtOnce(2, func(i int) { ok(b.run(erase, ids[i], "")) })
			ok(b.run(h.enter, fmt.Sprint("other", others), "aba"[others:][:1]+"5"))
		}
	})
}

func TestTransactionFindsItsChangesInAHashedIndex(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		h := newHotel(b)
		h.byRoom.Hashed([]byte(strings.Repeat("secret", 6)))
		both := b.transaction(func(_ *pouch, c entity.Ctx, room string) (int, error) {
			ok(h.book(c, b.typ.On(c), "bob", room))
			return h.book(c, b.typ.On(c), "cy", room)
		})
		b.start()
		_, err := b.run(both, "ann", "101")
		equal(t, errors.Is(err, errOverfull), true)
	})
}

// The store checks all reads before it applies a batch. Here the bookings queue behind a slow commit, on one node.
func TestTransactionsThatFindEachOtherShareNoBatch(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		h := newHotel(b)
		leave := b.transaction(func(p *pouch, c entity.Ctx, _ string) (int, error) {
			if len(h.list(c, false)) > 1 {
				b.change(p, c, "")
			}
			return 0, nil
		})
		count := b.method(func(_ *pouch, c entity.Ctx, _ string) (int, error) { return len(h.list(c, false)), nil })
		b.start()
		var guests []string
		for i, region := 0, b.App(0).Region(); len(guests) < 4; i++ {
			if id := fmt.Sprint("g", i); region.ShardOf(id) == region.ShardOf("ann") {
				guests = append(guests, id)
			}
		}
		for _, op := range []script{h.book, leave} {
			b.db.onNext(func(commit func() error) error { time.Sleep(100 * time.Millisecond); return commit() })
			go func() { ok(b.pay("", "ann", "bob", 1)) }()
			time.Sleep(10 * time.Millisecond)
			allAtOnce(4, func(i int) { _, _ = b.run(op, guests[i], "101") })
			equal(t, ok(b.run(count, "cy", "")), 1)
			allAtOnce(4, func(i int) { ok(b.run(h.enter, guests[i], "101")) })
		}
	})
}
