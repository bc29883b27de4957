package gossip

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

// Differently configured nodes get every kind of input in every phase. Step checks its own invariants,
// and this test checks what callers rely on.
func TestRandomInputsInEveryPhase(t *testing.T) {
	stops := map[StopReason]bool{}
	for seed := range uint64(tier.Size(300, 3000)) {
		w := newWorld(t, seed)
		for range 150 {
			if len(w.living()) < 4 {
				w.boot(w.rand.IntN(6), w.randomConfig())
			}
			n := oneOf(w, w.living()...)
			w.do(n, w.randomInput(n))
			w.run(time.Duration(w.rand.IntN(1500)) * time.Millisecond)
			if err := checkContract(w.now, n); err != nil {
				t.Fatalf("seed %d: %v\n%s", seed, err, n.Describe())
			}
			if n.stop != nil {
				stops[n.stop.Reason] = true
			}
		}
	}
	for reason := Left; reason <= Superseded; reason++ {
		if !stops[reason] {
			t.Errorf("no node has stopped as %q", reason)
		}
	}
}

// checkContract checks that a node's events add up to its view, and that a stop is final.
func checkContract(now time.Time, n *node) error {
	statuses := map[member.ID]member.Status{}
	for _, e := range n.events {
		switch e := e.(type) {
		case MemberChanged:
			statuses[e.Member.ID] = e.Member.Status
		case MemberRemoved:
			delete(statuses, e.Member.ID)
		}
	}
	for _, m := range n.View().Members {
		if statuses[m.ID] != m.Status || len(statuses) != len(n.View().Members) {
			return fmt.Errorf("the events add up to %v", statuses)
		}
	}
	if n.stop == nil {
		return nil
	}
	if out := n.Step(now.Add(time.Hour), Tick{}); len(out.Send) > 0 || out.Stop != nil || len(n.Joins()) > 0 {
		return fmt.Errorf("after its stop, it returns %+v", out)
	}
	return nil
}

func oneOf[T any](w *world, values ...T) T { return values[w.rand.IntN(len(values))] }

// mostly returns usual five times out of six.
func mostly[T any](w *world, usual T, others ...T) T {
	if w.rand.IntN(6) > 0 {
		return usual
	}
	return oneOf(w, others...)
}

func (w *world) randomConfig() Config {
	return Config{
		Cluster: "test", DataCenter: mostly(w, "east", "west", "north"), Roles: mostly(w, nil, []string{"api"}),
		MinMembers: mostly(w, 1, 3), MinRoleMembers: mostly(w, nil, map[string]int{"api": 1}),
		Agree: []Setting{{"shards", mostly(w, "10", "20")}}, JoinAnyway: oneOf(w, false, true),
		Times:   Times{GiveUp: mostly(w, 0, 8*time.Second), TombstonesFor: mostly(w, 0, 20*time.Second)},
		Release: oneOf(w, "", "", "old", "new"),
		CheckRelease: func(joiner, member string) error {
			if joiner != "" && member != "" && joiner != member {
				return errors.New("too far apart")
			}
			return nil
		},
	}
}

func (w *world) randomInput(n *node) Input {
	peer := mostly(w, oneOf(w, w.living()...), w.nodes...)
	id, cluster := peer.id, mostly(w, peer.State().ID, 0, 7)
	seeds := []member.Address{id.Address, addr(w.rand.IntN(6)), n.id.Address}[:w.rand.IntN(4)]
	contacts := JoinContacts{seeds, w.rand.IntN(3), mostly(w, false, true), mostly(w, false, true), mostly(w, 0, cluster, 7), mostly(w, false, true)}
	message := Received{id, w.randomMessage(peer, n), mostly(w, w.now, w.now.Add(-time.Minute)), mostly(w, "", "another database")}
	common := oneOf[Input](w, message, message, message, JoinSeeds{seeds}, contacts, ExitDone{}, SeedRefused{id.Address, "no"}, SeedLocked{id.Address},
		SeedIdentified{id.Address, append([]member.Address{id.Address}, seeds...), false, mostly(w, false, true)})
	if w.rand.IntN(20) == 0 {
		n.Suspend(w.now)
	}
	return mostly[Input](w, common, JoinAddress{id.Address}, Found{cluster}, Leave{id.Address}, Down{id.Address},
		Crashed{id}, Evicted{id}, Expelled{id}, LinkBroke{Peer: id}, Early{}, Contested{id, n.id}, Void{"void"}, PrepareShutdown{})
}

func (w *world) randomMessage(from, to *node) Message {
	name, cluster := mostly(w, "test", "other"), mostly(w, from.State().ID, 0, 7)
	settings := mostly(w, nil, from.cfg.Agree, make([]Setting, maxSettings+1))
	addressee, long := mostly(w, to.id, from.id), strings.Repeat("x", maxText+1)
	state := pack(mostly(w, from.State(), from.State().Remove(to.id, 1)))
	state.ID = cluster
	return oneOf[Message](w,
		InitJoin{name, settings, from.id.Address, mostly(w, 0, cluster), false},
		InitJoinNack{name, to.id.Address, mostly(w, "", "not yet"), mostly(w, false, true)},
		InitJoinAck{
			Cluster: name, ID: cluster, Settings: settings, Check: mostly(w, Compatible, Incompatible),
			Invitation: oneOf(w, false, true), Stage: oneOf(w, Incomplete, Complete, Begun), Refusal: mostly(w, "", "no"),
			CameUp: oneOf(w, false, true),
		},
		Join{Cluster: name, ID: cluster, Node: mostly(w, from.id, to.id), DataCenter: mostly(w, from.cfg.DataCenter, "", long), Release: mostly(w, from.cfg.Release, long)},
		Welcome{Cluster: name, To: addressee, Gossip: state},
		GossipEnvelope{name, addressee, state},
		LastAnswer{To: addressee, Ago: mostly(w, time.Second, -time.Second)},
		GossipStatus{Version: from.State().Version, ID: cluster},
		ExitingConfirmed{}, Heartbeat{Seq: 1}, HeartbeatRsp{1}, nil,
	)
}
