//go:build full || acceptance

package shard

import (
	"log/slog"
	"reflect"
	"slices"
	"testing"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/wire"
)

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
	w := &world{log: slog.New(slog.DiscardHandler)}
	n := &fakeNode{w: w, system: actor.NewSystem(actor.Config{Log: w.log})}
	defer func() { _ = n.system.Stop(t.Context()) }()
	s := unconnected(t, n, Type[memo]{
		Name: "memo", Delivery: AtMostOnce, Protocol: wire.MustProtocol[memo](wire.Request("memo", memo{})),
		Start: func(*actor.Ctx[memo]) (actor.Behavior[memo], error) { return nil, nil },
	})
	s.port = new(sink)
	to, _ := s.slots.of("a")
	to.route.setTarget(ownerAt(1), false)
	to.route.open()
	var err error
	tell := func() { err = s.ref("a").Tell(t.Context(), memo{Name: "hello"}) }
	fewest := testing.AllocsPerRun(1, tell)
	for range 100 { // with the race detector, pools drop values at random
		fewest = min(fewest, testing.AllocsPerRun(1, tell))
	}
	if fewest != 0 || err != nil {
		t.Errorf("a remote tell of a struct allocates %v times, with the error %v; want 0 and none", fewest, err)
	}
}
