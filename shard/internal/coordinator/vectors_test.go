package coordinator

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/testing/vectortest"
	"github.com/troupe-go/troupe/shard/internal/handoff"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

func TestVectorsHandoff(t *testing.T) {
	vectortest.Run(t, "handoff", map[string]vectortest.Check{
		"coordinator_state": vectortest.Kind(checkState),
		"rebalance_worker":  vectortest.Kind(checkWorker),
		"entity_transition": vectortest.Kind(checkTransition),
		"entity_starter":    vectortest.Kind(checkStarter),
	})
}

// The vectors name regions by one word.
func node(name string) member.ID {
	return member.ID{Address: member.Address{Host: name, Port: 1}, UID: 1}
}

type stateInput struct {
	Remember bool `json:"remember_entities"`
	Events   []struct {
		Event  string `json:"event"`
		Region string `json:"region"`
		Shard  string `json:"shard"`
	} `json:"events"`
}

type stateWant struct {
	Shards      map[string]string   `json:"shards"`
	Regions     map[string][]string `json:"regions"`
	Proxies     []string            `json:"proxies"`
	Unallocated []string            `json:"unallocated"`
	Refused     *int                `json:"refused_event"`
}

func checkState(t *testing.T, in stateInput, want stateWant) {
	s := NewState(in.Remember)
	refused := -1
	for i, e := range in.Events {
		if err := applyEvent(t, s, e.Event, e.Region, e.Shard); err != nil {
			refused = i
			break
		}
	}
	if want := valueOr(want.Refused, -1); refused != want {
		t.Errorf("refused event %d, want %d", refused, want)
	}
	homes := map[string]string{}
	regions := map[string][]string{}
	for _, r := range s.Regions() {
		regions[r.ID.Host] = r.Shards
		for _, shard := range r.Shards {
			home, _ := s.Home(shard)
			homes[shard] = home.Host
		}
	}
	if !maps.Equal(homes, want.Shards) || len(s.homes) != len(want.Shards) {
		t.Errorf("homes %v (of %d), want %v", homes, len(s.homes), want.Shards)
	}
	if !maps.EqualFunc(regions, want.Regions, slices.Equal) {
		t.Errorf("regions %v, want %v", regions, want.Regions)
	}
	if got := hosts(slices.SortedFunc(maps.Keys(s.proxies), member.ID.Compare)); !slices.Equal(got, want.Proxies) {
		t.Errorf("proxies %v, want %v", got, want.Proxies)
	}
	if got := s.Orphans(); !slices.Equal(got, want.Unallocated) {
		t.Errorf("unallocated %v, want %v", got, want.Unallocated)
	}
}

func applyEvent(t *testing.T, s *State, event, region, shard string) error {
	t.Helper()
	switch event {
	case "region_registered":
		return s.AddRegion(node(region))
	case "region_terminated":
		return s.RemoveRegion(node(region))
	case "proxy_registered":
		return s.AddProxy(node(region))
	case "proxy_terminated":
		return s.RemoveProxy(node(region))
	case "shard_allocated":
		return s.Allocate(shard, node(region))
	case "shard_deallocated":
		return s.Deallocate(shard)
	}
	t.Fatalf("unknown event %q", event)
	return nil
}

func hosts(ids []member.ID) []string {
	names := []string{}
	for _, id := range ids {
		names = append(names, id.Host)
	}
	return names
}

func valueOr(p *int, otherwise int) int {
	if p == nil {
		return otherwise
	}
	return *p
}

type workerInput struct {
	Shard   string   `json:"shard"`
	From    string   `json:"from"`
	Regions []string `json:"regions"`
	Inputs  []struct {
		Type   string `json:"type"`
		Region string `json:"region"`
	} `json:"inputs"`
}

type workerWant struct {
	Sent [][2]string `json:"sent"`
	Done *struct {
		OK    bool `json:"ok"`
		After int  `json:"after"`
	} `json:"done"`
}

func checkWorker(t *testing.T, in workerInput, want workerWant) {
	if in.Shard == "" {
		t.Fatal("no shard")
	}
	var regions []member.ID
	sent := [][2]string{}
	for _, r := range in.Regions {
		regions = append(regions, node(r))
		sent = append(sent, [2]string{"begin_hand_off", r})
	}
	var now time.Time
	w := handoff.Begin(now, protocol.Move{Host: node(in.From)}, regions, handoff.Timeouts{})
	done, after := "", -1
	for i, input := range in.Inputs {
		handOff := false
		switch input.Type {
		case "ack":
			handOff = w.Ack(now, node(input.Region), protocol.Ack{})
		case "region_terminated":
			handOff = w.Terminated(now, node(input.Region))
		case "shard_stopped":
			w.HostStopped()
		case "timeout":
			w.Abandon()
		default:
			t.Fatalf("unknown input %q", input.Type)
		}
		if handOff {
			sent = append(sent, [2]string{"hand_off", in.From})
		}
		if w.Stage() >= handoff.Stopped && after < 0 {
			done, after = fmt.Sprint(w.Stage() == handoff.Stopped), i
		}
	}
	if !slices.Equal(sent, want.Sent) {
		t.Errorf("sent %v, want %v", sent, want.Sent)
	}
	wantDone, wantAfter := "", -1
	if want.Done != nil {
		wantDone, wantAfter = fmt.Sprint(want.Done.OK), want.Done.After
	}
	if done != wantDone || after != wantAfter {
		t.Errorf("done %q after %d, want %q after %d", done, after, wantDone, wantAfter)
	}
}
