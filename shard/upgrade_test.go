//go:build full || acceptance

package shard

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

// wave is a request that only the next version knows.
type wave struct {
	Text  string
	Reply actor.Reply[int] `cbor:"-"`
}

func (wave) isMsg()                             {}
func (m wave) WithReply(r actor.Reply[int]) msg { m.Reply = r; return m }

func nextVersion(typ Type[msg]) Type[msg] {
	typ.Protocol = wire.MustProtocol[msg](wire.Message("say", say{}), wire.Request("list", list{}), wire.Request("wave", wave{}))
	return typ
}

// wantWaves checks that the dead letters are these waves, each once, and that the next
// version can read them.
func wantWaves(t testing.TB, got []actor.DeadLetter, texts ...string) {
	t.Helper()
	if len(got) != len(texts) {
		t.Fatalf("%d dead letters, want the waves %q", len(got), texts)
	}
	for i, d := range got {
		u, _ := d.Message.(Unread)
		m, err := nextVersion(Type[msg]{}).Protocol.Decode(u.Message, nil)
		if d.Reason != actor.Reason(DropMessage) || !errors.Is(u.Err, wire.ErrUnknownName) || err != nil || m.(wave).Text != texts[i] {
			t.Errorf("dead letter %+v reads as %v, %v; want the wave %q", d, m, err, texts[i])
		}
	}
}

// A message that its owner cannot read is a dead letter, once, and holds up nothing
// behind it.
func TestUPG01MessageOfANewerVersion(t *testing.T) {
	for _, class := range []Delivery{AtLeastOnce, AtMostOnce} {
		t.Run(class.String(), func(t *testing.T) {
			in(t, func(w *world) {
				l := newEars()
				old, edge := w.start("dad"), w.start("edge")
				dead := lettersOf(old)
				joinOn(t, old, l.declare(old))
				typ := nextVersion(l.declare(edge))
				typ.Delivery = class
				e := joinOn(t, edge, typ)
				tell(t, e, "#1", say{From: "x", N: 1})
				tell(t, e, "#1", wave{Text: "told"})
				tell(t, e, "#1", say{From: "x", N: 2})
				ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
				defer cancel()
				_, err := actor.Ask(ctx, e.Ref("#1"), wave{Text: "asked"})
				if !errors.Is(err, wire.ErrUnknownName) || actor.FateOf(err) != actor.NotHandled {
					t.Errorf("ask: %v, want an unknown name that was not handled", err)
				}
				tell(t, e, "#1", say{From: "x", N: 3})
				time.Sleep(5 * time.Second)
				settled(t, e, time.Second)
				l.complete(t, []string{"#1"}, []string{"x"}, 3)
				wantWaves(w.t, dead.read(), "told", "asked")
			})
		})
	}
}

// So is one that a newer owner carries over to an older one.
func TestUPG01MessageCarriedToAnOlderVersion(t *testing.T) {
	in(t, func(w *world) {
		l := newEars()
		newer, edge := w.start("dad"), w.start("edge")
		typ := nextVersion(l.declare(newer))
		typ.Start = func(*actor.Ctx[msg]) (actor.Behavior[msg], error) {
			return func(c *actor.Ctx[msg], _ msg) error { return c.Stash() }, nil
		}
		joinOn(t, newer, typ)
		e := joinOn(t, edge, nextVersion(l.declare(edge)))
		tell(t, e, "#1", say{From: "x", N: 1})
		tell(t, e, "#1", wave{Text: "carried"})
		tell(t, e, "#1", say{From: "x", N: 2})
		time.Sleep(5 * time.Second)
		old := w.start("dad")
		dead := lettersOf(old)
		joinOn(t, old, l.declare(old))
		time.Sleep(5 * time.Second)
		newer.leave()
		tell(t, e, "#1", say{From: "x", N: 3})
		settled(t, e, 10*time.Second)
		l.complete(t, []string{"#1"}, []string{"x"}, 3)
		wantWaves(w.t, dead.read(), "carried")
	})
}

// An entity that moves back to a node which cannot read its state fails there in its
// own words, and goes on from that state when it is on a newer node again.
func TestUPG01StateOfANewerVersion(t *testing.T) {
	both(t, func(t *testing.T, w *world) {
		const errNewer = actor.Error("tally: written by a newer version")
		w.store = store.NewMemory()
		addOne := func(e *Entities[msg]) (int, error) {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			return actor.Ask(ctx, e.Ref("a"), add{N: 1})
		}
		newer := w.start()
		onNewer := joinTallies(t, newer)
		if _, err := addOne(onNewer); err != nil {
			w.t.Fatal(err)
		}
		old := w.start()
		typ := onNewer.r.declared
		typ.Start = func(c *actor.Ctx[msg]) (actor.Behavior[msg], error) {
			s, err := StateOf(c)
			if err != nil {
				return nil, err
			}
			e, err := s.Get(c, "sum")
			return nil, errors.Join(err, fmt.Errorf("read %q: %w", e.Value, errNewer))
		}
		onOld, err := join(old, typ)
		if err != nil {
			w.t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		newer.leave()
		_, err = addOne(onOld)
		if !errors.Is(err, errNewer) || actor.FateOf(err) != actor.NotHandled || !strings.Contains(err.Error(), `start entity tally/a: read "1"`) {
			t.Errorf("ask on the old node: %v, want the entity's own error, and that it is safe to ask again", err)
		}
		onNext := joinTallies(t, w.start())
		time.Sleep(5 * time.Second)
		old.leave()
		if sum, err := addOne(onNext); sum != 2 || err != nil {
			t.Errorf("ask on the next new node: %d, %v; want 2", sum, err)
		}
	})
}
