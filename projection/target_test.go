package projection_test

import (
	"errors"
	"iter"
	"testing"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
)

func TestEventsAndFollowTakeEveryTarget(t *testing.T) {
	declare := func(name string) *entity.Type[int] {
		return entity.EventSourced(name, func(*int, any) {}, entity.Event[string]("said"))
	}
	rooms, unjoined, stored := declare("room"), declare("unjoined"), entity.Stored[int]("stored")
	say := entity.Method(rooms, "say", func(_ *int, c entity.Ctx, text string) (entity.None, error) {
		c.Emit(text)
		return entity.None{}, nil
	})
	entity.View(stored, "get", func(n *int, _ entity.None) (int, error) { return *n, nil })
	node := must(troupe.Start(t.Context(), troupe.Config{Store: store.NewMemory()}))
	defer node.Kill()
	joined, plain := must(entity.Join(t.Context(), node, entity.Sharding{}, rooms, stored)), t.Context()
	journal := must(persist.Open(node, persist.Model[int]{Name: "journal"}))
	must(say(joined, rooms, "lobby", "hello"))

	for _, c := range []struct {
		name   string
		events iter.Seq2[projection.Event, error]
		want   error
	}{
		{"Events of a declaration", projection.Events(joined, rooms, "lobby", 0), nil},
		{"Follow of a declaration", projection.Follow(joined, rooms, "lobby", 0), nil},
		{"Events of a client", projection.Events(plain, rooms.From(joined), "lobby", 0), nil},
		{"Follow of a client", projection.Follow(plain, rooms.From(joined), "lobby", 0), nil},
		{"Events of an entity.Target", projection.Events(joined, entity.Target[int](rooms), "lobby", 0), nil},
		{"Events without a node", projection.Events(plain, rooms, "lobby", 0), entity.ErrNotJoined},
		{"Follow without a node", projection.Follow(plain, rooms, "lobby", 0), entity.ErrNotJoined},
		{"Events of a type that is not joined", projection.Events(joined, unjoined, "lobby", 0), entity.ErrNotJoined},
		{"Follow of a nil target", projection.Follow(joined, entity.Target[int](nil), "lobby", 0), entity.ErrNotJoined},
		{"Events of a type without events", projection.Events(joined, stored, "lobby", 0), projection.ErrNoEvents},
		{"Events of a journal without events", projection.Events(plain, journal, "lobby", 0), projection.ErrNoEvents},
	} {
		next, stop := iter.Pull2(c.events)
		first, err, _ := next()
		stop()
		if !errors.Is(err, c.want) || c.want == nil && first.Value != "hello" {
			t.Errorf("%s: got %v and the error %v, want the error %v, or else the event hello", c.name, first, err, c.want)
		}
	}
}
