package gossip

import (
	"slices"
	"testing"
	"time"
)

// dropReleases removes the fields that release 0.4.0 does not decode, if the receiver publishes none.
func dropReleases(to *node, msg Message) Message {
	if to.cfg.Release != "" {
		return msg
	}
	strip := func(p Packed) Packed {
		p.Members = slices.Clone(p.Members)
		for i := range p.Members {
			p.Members[i].Release = ""
		}
		return p
	}
	switch msg := msg.(type) {
	case Join:
		msg.Release = ""
		return msg
	case GossipStatus:
		msg.Releases = 0
		return msg
	case Welcome:
		msg.Gossip = strip(msg.Gossip)
		return msg
	case GossipEnvelope:
		msg.Gossip = strip(msg.Gossip)
		return msg
	default:
		return msg
	}
}

func (w *world) startRelease(release string, i int, seeds ...int) *node {
	w.cfg.Release = release
	return w.start(i, seeds...)
}

func wantReleases(t *testing.T, seed uint64, nodes []*node) {
	t.Helper()
	for _, n := range nodes {
		for _, other := range nodes {
			m, ok := n.View().Member(other.id)
			if n.cfg.Release != "" && (!ok || m.Release != other.cfg.Release) {
				t.Fatalf("seed %d: %v has %+v for %v, want release %q", seed, n.id, m, other.id, other.cfg.Release)
			}
		}
	}
}

func TestReleasesSurviveOldRelays(t *testing.T) {
	for seed := range uint64(30) {
		w := newWorld(t, seed)
		w.codec, w.alter = true, dropReleases
		var nodes []*node
		for i := range 9 {
			release := ""
			if i > 5 {
				release = "0.5.0"
			}
			nodes = append(nodes, w.startRelease(release, i, 0)) // the seed and leader is old
			w.run(time.Second)
		}
		w.run(time.Minute)
		wantReleases(t, seed, nodes)

		// The old leader makes new versions, which lack all releases.
		nodes = append(nodes, w.startRelease("", 9, 0))
		for range 100 {
			w.run(100 * time.Millisecond)
			wantReleases(t, seed, nodes[:9])
		}

		w.alter = func(to *node, msg Message) Message {
			if _, state := msg.(GossipEnvelope); state {
				t.Fatalf("seed %d: a settled cluster still sends its state to %v", seed, to.id)
			}
			return dropReleases(to, msg)
		}
		w.run(time.Minute)
	}
}
