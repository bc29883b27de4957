package region

import (
	"reflect"
	"testing"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

func TestRegionStopsWhatTheStoreDenies(t *testing.T) {
	r := registered(t)
	r.host(at(3, 1), nobody)
	r.step(Fenced{Shard: "1", Epoch: epoch(3, 0), Highest: epoch(3, 7)}) // of another tenure
	r.does()
	r.step(Fenced{Shard: "1", Epoch: epoch(3, 1), Highest: epoch(3, 7)})
	r.does(Buffer{Shard: "1"}, Kill{Shard: "1"})
	r.says(a)
	if want := []Event{ShardFenced{Shard: "1", Epoch: epoch(3, 1), Highest: epoch(3, 7)}}; !reflect.DeepEqual(r.out.Events, want) {
		t.Errorf("tells %+v, want %+v", r.out.Events, want)
	}
	r.step(Fenced{Shard: "1", Epoch: epoch(3, 1), Highest: epoch(3, 7)}) // another entity's write
	r.does()
	r.step(EntitiesEnded{Shard: "1", Epoch: epoch(3, 1)})
	r.says(a, protocol.ShardsStopped{Shards: []protocol.Tenure{at(3, 1)}})

	r.host(at(3, 2), nobody) // older than what the store knows
	r.does()
	r.says(a, protocol.ShardsStopped{Shards: []protocol.Tenure{at(3, 2)}})
	r.host(at(3, 8), nobody)
	r.does(Host{Shard: "1", Epoch: epoch(3, 8)})
}

// A coordinator of a term that the store is beyond is told until it has a higher one.
func TestRegionTellsOfTheStoresTerm(t *testing.T) {
	r := registered(t)
	r.host(at(3, 1), nobody)
	r.step(Fenced{Shard: "1", Epoch: epoch(3, 1), Highest: epoch(9, 4)})
	r.says(a, protocol.Refused{Highest: 9})
	r.step(EntitiesEnded{Shard: "1", Epoch: epoch(3, 1)})
	r.host(at(3, 2), nobody) // the word was lost
	r.says(a, protocol.Refused{Highest: 9}, protocol.ShardsStopped{Shards: []protocol.Tenure{at(3, 2)}})
	r.claim(a, 8)
	r.says(a, protocol.Refused{Highest: 9})
	r.claim(a, 10)
	r.from(a, protocol.Registered{Header: r.head(10)})
	r.host(at(10, 1), nobody)
	r.does(Host{Shard: "1", Epoch: epoch(10, 1)})
}

// The refusal of an epoch names a term only if the coordinator's next epochs would be refused too.
func TestRegionAsksForATermWhenCountingCannotHelp(t *testing.T) {
	const rival = 5 << protocol.CountBits
	for name, tt := range map[string]struct {
		known protocol.Epoch
		says  []protocol.Message
	}{
		"a later epoch of this coordinator": {epoch(3, 7), nil},
		"another coordinator of this term":  {epoch(3, rival+1), []protocol.Message{protocol.Refused{Highest: 4}}},
		"a later term":                      {epoch(6, 1), []protocol.Message{protocol.Refused{Highest: 6}}},
	} {
		t.Run(name, func(t *testing.T) {
			r := registered(t)
			r.core.shards.get("1").route.hear(tt.known)
			r.host(at(3, 2), nobody)
			r.says(a, append(tt.says, protocol.ShardsStopped{Shards: []protocol.Tenure{at(3, 2)}})...)
		})
	}
}

// The coordinator cannot know of an epoch that a ring has taken in the same term. Its next host is fenced in
// turn, but only if the messages reach that host.
func TestAFencedRegionSendsItsBacklogToAHomeBelowTheStoresEpoch(t *testing.T) {
	r := registered(t)
	r.host(at(3, 1), nobody)
	r.step(Fenced{Shard: "1", Epoch: epoch(3, 1), Highest: epoch(3, 27)})
	r.step(EntitiesEnded{Shard: "1", Epoch: epoch(3, 1)})
	r.home(at(3, 3), c)
	r.does(Route{Shard: "1", Home: c, Epoch: epoch(3, 3), Mark: true})
}

// After a restore of the store, the ring can still have the lock of a tenure whose successor is known.
func TestARingHearsOfAFencedTenuresEndIfTheNextHomeIsKnown(t *testing.T) {
	r := newRig(t)
	r.core = New(b, Settings{InRing: true})
	r.step(ViewChanged{View: &member.View{Self: b, Members: []member.Member{
		{ID: b, Status: member.Up, UpNumber: 1}, {ID: c, Status: member.Up, UpNumber: 2},
	}}})
	r.claim(b, 1)
	r.from(b, protocol.Registered{Header: r.head(1)})
	r.from(b, protocol.HostShards{Header: r.head(1), Shards: []protocol.Assignment{{Tenure: at(1, 9)}}})
	r.from(b, protocol.ShardHomes{Header: r.head(1), Homes: []protocol.Home{{Tenure: at(1, 10), Node: c}}})
	r.step(Fenced{Shard: "1", Epoch: epoch(1, 9), Highest: epoch(1, 10)})
	r.step(EntitiesEnded{Shard: "1", Epoch: epoch(1, 9)})
	r.says(b, protocol.ShardsStopped{Shards: []protocol.Tenure{at(1, 9)}})
}
