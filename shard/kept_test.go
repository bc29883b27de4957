//go:build full || acceptance

package shard

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/wire"
)

type sample struct {
	Values []int
	Unit   unit
}

func (sample) isMsg() {}

// A unit named "bad" can be encoded but not decoded.
type unit struct{ name string }

func (u unit) MarshalText() ([]byte, error) { return []byte(u.name), nil }

func (u *unit) UnmarshalText(text []byte) error {
	if u.name = string(text); u.name == "bad" {
		return errors.New("unknown unit")
	}
	return nil
}

// A tell that its owner never acknowledges is redelivered, or becomes a dead letter, as it was when it
// was sent. One that cannot be decoded is a dead letter, and does not hold up the next.
func TestUnacknowledgedTellIsKeptAsSent(t *testing.T) {
	for _, outcome := range []string{"moves to the sender", "is given up"} {
		t.Run(outcome, func(t *testing.T) {
			in(t, func(w *world) {
				var mu sync.Mutex
				var got []any
				typ := Type[msg]{
					Name: "meter", Shards: 1, RebalanceEvery: -1, DeliverWithin: 30 * time.Second,
					Protocol: wire.MustProtocol[msg](wire.Message("sample", sample{})),
					Start: func(*actor.Ctx[msg]) (actor.Behavior[msg], error) {
						return func(_ *actor.Ctx[msg], received msg) error {
							m := received.(sample)
							mu.Lock()
							defer mu.Unlock()
							got = append(got, m)
							return nil
						}, nil
					},
				}
				join := func(n *fakeNode) actor.Ref[msg] {
					e, err := join(n, typ)
					if err != nil {
						t.Fatal(err)
					}
					return e.Ref("m")
				}
				send := func(to actor.Ref[msg], m sample) {
					if err := to.Tell(context.Background(), m); err != nil {
						t.Fatal(err)
					}
				}
				owner := w.start()
				send(join(owner), sample{})
				time.Sleep(5 * time.Second)
				sender := w.start()
				dead := lettersOf(sender)
				meter := join(sender)
				send(meter, sample{})
				time.Sleep(5 * time.Second)

				owner.mu.Lock()
				owner.deaf = func(peerlink.Lane) bool { return true }
				owner.mu.Unlock()
				values := []int{1}
				send(meter, sample{values, unit{"V"}})
				send(meter, sample{values, unit{"bad"}})
				values[0] = 2
				send(meter, sample{values, unit{"A"}})
				values[0] = 3
				if outcome == "moves to the sender" {
					owner.crash(time.Second)
				}
				time.Sleep(time.Minute)

				mu.Lock()
				defer mu.Unlock()
				got, unread := got[2:], 0
				for _, letter := range dead.read() {
					if u, ok := letter.Message.(Unread); ok && errors.Is(u.Err, wire.ErrUndecodable) && wire.MessageName(u.Message) == "sample" {
						unread++
					} else if outcome == "is given up" {
						got = append(got, letter.Message)
					} else {
						t.Errorf("dead letter %+v", letter)
					}
				}
				want := []any{sample{[]int{1}, unit{"V"}}, sample{[]int{2}, unit{"A"}}}
				if !reflect.DeepEqual(got, want) || unread != 1 {
					t.Errorf("got %+v and %d unread, want %+v and 1", got, unread, want)
				}
			})
		})
	}
}
