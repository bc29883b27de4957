//go:build full || acceptance

package shard

import (
	"reflect"
	"slices"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/region"
	"github.com/troupe-go/troupe/wire"
)

// A memo is the message of the tests that need no cluster.
type memo struct {
	Name  string
	Reply actor.Reply[int] `cbor:"-"`
}

func (m memo) WithReply(r actor.Reply[int]) memo { m.Reply = r; return m }

func TestShellCopiesEverySetting(t *testing.T) {
	all := Type[memo]{
		Ring: new(Ring), Pool: new(Pool), ShardOf: placement.JavaHash, Strategy: placement.LeastShards{}, Always: []string{"a"},
		Options: []actor.Option{actor.Mailbox(1)}, Backoff: Backoff{Min: 1}, Observe: func(Event) {},
		Replicated: true, Remember: true,
	}
	for f, value := range reflect.ValueOf(all).Fields() {
		if slices.Contains([]string{"Start", "StartSized", "Protocol", "Stop", "Order"}, f.Name) {
			continue // they mention M, and stay in the shell
		}
		if value.IsZero() {
			value = reflect.ValueOf(1).Convert(f.Type)
		}
		var one Type[memo]
		reflect.ValueOf(&one).Elem().FieldByName(f.Name).Set(value)
		if got := reflect.ValueOf(newShell(one).typ).FieldByName(f.Name); !got.IsValid() || got.IsZero() {
			t.Errorf("Type.%s does not reach the router", f.Name)
		}
	}
}

func TestShellDoesNotAllocateToHideAMessageType(t *testing.T) {
	w := quietWorld(t)
	defer w.end()
	n := w.start()
	n.refuses = peerlink.ErrClosed // the owner is this test
	s := unplaced(t, n, Type[memo]{
		Name: "memo", Protocol: wire.MustProtocol[memo](wire.Request("memo", memo{})),
		Start: func(*actor.Ctx[memo]) (actor.Behavior[memo], error) { return nil, nil },
	})
	to, _ := s.slots.of("a")
	owner := troupe.ID{UID: 7}
	to.setRoute(region.Route{Shard: to.shard, Home: owner}, time.Now())
	settler := s.sender.From(s.links.Link(owner))
	var err error
	tell := func() {
		err = s.ref("a").Tell(t.Context(), memo{Name: "hello"})
		_, _, _ = settler.Settle(envelope.KindHandled, s.sender.LastToken(), nil)
	}
	fewest := testing.AllocsPerRun(1, tell)
	for range 100 { // with the race detector, pools drop values at random
		fewest = min(fewest, testing.AllocsPerRun(1, tell))
	}
	if fewest != 0 || err != nil {
		t.Errorf("a remote tell of a struct allocates %v times, with the error %v; want 0 and none", fewest, err)
	}
}
