//go:build full || acceptance

package shardsim

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/shard/internal/coordinator"
)

// TestDeployments adds a type to a running cluster. Members lack it, join it late or declare it
// differently, and partitions hide which. No shard may have two hosts, no message
// may be handled twice, and no node with another declaration may host. The type must work while older
// members lack it. Unlike [TestSeeds], it does not check loss or order: the last host may leave.
func TestDeployments(t *testing.T) {
	t.Parallel()
	seen := map[string]int{}
	count := max(1, *seeds/slowdown)
	for s := *first; s < *first+count; s++ {
		w := deploy(s, none, false)
		if w.failure != "" {
			t.Fatal(deploy(s, none, true).report(*lines))
		}
		for what, n := range w.ledger.seen {
			seen[what] += n
		}
	}
	for _, what := range []string{"late joins", "other declarations", "partitions", "older members without the type"} {
		if seen[what] == 0 && count >= 200 {
			t.Errorf("no run has seen: %s", what)
		}
	}
}

func TestMutantsOfDeployments(t *testing.T) {
	t.Parallel()
	for _, m := range []mutant{asksNobody, skipsMargin, ignoresAcceptance} {
		t.Run(string(m), func(t *testing.T) {
			t.Parallel()
			for s := *first; s < *first+1000; s++ {
				if w := deploy(s, m, false); w.failure != "" {
					t.Logf("caught by seed %d: %s", s, w.failure)
					return
				}
			}
			t.Error("not caught by 1000 seeds")
		})
	}
}

// A deployment is the part of a world that TestDeployments adds.
type deployment struct {
	*world
	anchor *node // a host that never ends; without it, no node has another declaration
}

func deploy(seed uint64, m mutant, tracing bool) *world {
	w := newWorld(byCoordinator, seed, 6)
	w.mutant, w.tracing, w.deploying = m, tracing, true
	w.cfg.coordinator.Role, w.cfg.region.Role = "host", "host"
	w.cfg.coordinator.RebalanceEvery = 2 * time.Second
	if m == skipsMargin {
		w.cfg.coordinator.Margin = nil
	}
	if w.chance(0.5) {
		w.db, w.cfg.coordinator.Stored = newDatabase(w), true
	}
	if seed%3 == 2 {
		w.record = &record{writers: map[string]coordinator.Record{}, hosts: map[string]int64{}}
	}
	d := &deployment{world: w}
	w.ledger.strict = true // no faults until the first probe
	for range 2 + w.rng.IntN(3) {
		w.admit(w.newNode(), "host")
	}
	w.join("edge")
	w.run(time.Second)
	w.join("host")
	w.run(3 * time.Second)
	w.probe() // only the youngest host has the type
	if w.chance(0.5) {
		d.anchor = w.nodes[len(w.nodes)-1]
	}
	w.drawFaults()
	w.ledger.strict = false
	w.traffic()
	for end := w.now.Add(40 * time.Second); w.failure == "" && w.now.Before(end); w.run(w.upTo(4 * time.Second)) {
		d.disturb()
	}
	d.finish()
	return w
}

func (d *deployment) disturb() {
	alive := d.alive()
	n := alive[d.rng.IntN(len(alive))]
	mayEnd := len(alive) > 3 && n != d.anchor
	switch what := d.rng.IntN(10); {
	case what < 3 && !n.joined:
		d.joinLate(n)
	case what == 3 && len(d.nodes) < 12:
		d.join("host")
	case what == 5 && mayEnd:
		d.leave(n)
	case what == 6 && mayEnd && d.faults.crash:
		d.crash(n)
	case what == 7 && mayEnd && d.faults.crash:
		d.mistake(n)
	case what >= 8:
		n.isolatedUntil = d.now.Add(d.upTo(8 * time.Second))
		d.note("%s is isolated", n.name)
		d.ledger.seen["partitions"]++
	}
}

func (d *deployment) joinLate(n *node) {
	if d.anchor != nil && d.chance(0.5) {
		n.declare("other")
		d.ledger.seen["other declarations"]++
	}
	d.ledger.seen["late joins"]++
	n.join()
}

// finish ends the faults. Every node with the type must then get
// answers, whichever members still lack it.
func (d *deployment) finish() {
	d.calmDown()
	d.join("host")
	d.run(10 * time.Second)
	d.quiet = true
	d.run(100 * time.Second)
	if slices.ContainsFunc(d.alive(), func(n *node) bool { return !n.joined }) {
		d.ledger.seen["older members without the type"]++
	}
	d.probe()
}
