package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/downing"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

// state changes the gossip state in a message that carries one.
func state(change func(from member.ID, p *gossip.Packed)) func(from, to member.ID, m gossip.Message) gossip.Message {
	return func(from, _ member.ID, m gossip.Message) gossip.Message {
		if envelope, ok := m.(gossip.GossipEnvelope); ok {
			change(from, &envelope.Gossip)
			return envelope
		}
		if welcome, ok := m.(gossip.Welcome); ok {
			change(from, &welcome.Gossip)
			return welcome
		}
		return m
	}
}

// mixStrategies gives the nodes two downing strategies, so that both sides of a partition can win.
func mixStrategies(w *World) {
	w.Downing = func(place int) downing.Settings {
		if place%2 == 0 {
			return downing.Settings{Strategy: downing.KeepOldest{}}
		}
		return downing.Settings{Strategy: downing.KeepMajority{}}
	}
}

// mutants are clusters with a planted fault, and what the check that must
// notice it says.
var mutants = []struct {
	name   string
	plant  func(w *World)
	caught string
}{
	{"tombstones are forgotten", func(w *World) {
		w.Tamper = state(func(_ member.ID, p *gossip.Packed) { p.Tombstones = nil })
	}, "within one second"},

	{"leaving is taken back", func(w *World) {
		w.Tamper = state(func(_ member.ID, p *gossip.Packed) {
			p.Members = slices.Clone(p.Members)
			for i, m := range p.Members {
				if m.Status == member.Leaving {
					p.Members[i].Status = member.Up
				}
			}
		})
	}, "within one second"},

	{"nobody counts versions", func(w *World) {
		w.Tamper = state(func(_ member.ID, p *gossip.Packed) {
			p.Version = slices.Clone(p.Version)
			for i := range p.Version {
				p.Version[i].N = 1
			}
		})
	}, "same vector clock"},

	{"everybody has seen everything", func(w *World) {
		w.Tamper = state(func(_ member.ID, p *gossip.Packed) {
			p.Seen = slices.Clone(p.Seen)
			for i := range p.Members {
				p.Seen[i/8] |= 1 << (i % 8)
			}
		})
	}, "has seen a version with"},

	// With the default margin, the check of the split itself would come before the takeover.
	{"two strategies", func(w *World) {
		mixStrategies(w)
		mixed := w.Downing
		w.Downing = func(place int) downing.Settings {
			s := mixed(place)
			s.Detection = 5 * time.Second
			return s
		}
	}, "which has taken over from it"},

	// On a very lossy network the takeover margin is not checked, so the split itself must be noticed.
	{"two strategies without the check of the margin", func(w *World) {
		mixStrategies(w)
		w.dirty = true
	}, "each has given the other up"},

	// Without the times that make up the takeover margin, a member's work starts elsewhere as soon as
	// the member is removed, which can be before it has learned of the decision.
	{"nobody waits until it is stable", func(w *World) {
		w.Downing = settings(downing.Settings{StableAfter: -1, DownAllWhenUnstable: 1, Detection: 1})
	}, "which has taken over from it"},

	{"states get lost after the storm", func(w *World) {
		w.Tamper = func(_, _ member.ID, m gossip.Message) gossip.Message {
			if _, ok := m.(gossip.GossipEnvelope); ok && w.Stats().Virtual > time.Minute {
				return nil
			}
			return m
		}
	}, "after 2m0s"},
}

func TestMutantsAreCaught(t *testing.T) {
	tier.Need(t, tier.Long)
	codec, err := CBOR()
	if err != nil {
		t.Fatal(err)
	}
	for _, mutant := range mutants {
		t.Run(mutant.name, func(t *testing.T) {
			for _, seed := range Seeds(1000) {
				report := play(newWorld(seed, codec), func(w *World) { mutant.plant(w); rage(w) })
				if report == "" {
					continue
				}
				if first, _, _ := strings.Cut(report, "\n"); !strings.Contains(first, mutant.caught) {
					t.Errorf("caught by another check: %s", first)
				}
				t.Logf("caught by seed %d", seed)
				return
			}
			t.Error("survived all seeds")
		})
	}
}
