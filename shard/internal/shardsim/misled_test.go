package shardsim

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/troupe-go/troupe/shard/internal/coordinator"
)

// mislead is the script in which nodes get false information or declare the type differently. A
// shard can then have two hosts for a while. No message may be handled twice, the invariants hold,
// and the cluster must come to rest with one host for each shard.
func mislead(w *world) {
	o := &operator{world: w, pins: map[string]pin{}}
	w.numberShards(8)
	if w.db == nil {
		w.db, w.cfg.coordinator.Stored = newDatabase(w), true
	}
	if w.who == byCoordinator && w.chance(0.2) {
		w.record = &record{writers: map[string]coordinator.Record{}, hosts: map[string]int64{}}
	}
	w.drawFaults()
	w.faults.lateWant = 0.3
	w.ledger.strict, w.ledger.misled, w.leavePatience = false, true, 10*time.Second
	for range 3 + w.rng.IntN(2) {
		w.join("host")
	}
	w.join("edge")
	w.traffic()
	w.run(3 * time.Second)
	for end := w.now.Add(30 * time.Second); w.failure == "" && w.now.Before(end); w.run(w.upTo(3 * time.Second)) {
		o.confuse()
		w.inspect()
	}
	w.calmDown()
	w.quiet = true
	w.run(10 * time.Second)
	o.endDeclarations()
	w.settle()
	w.probe()
	w.settle()
	for _, shard := range w.shards {
		w.hostOf(shard)
	}
}

func (o *operator) confuse() {
	n := pick(o.world, o.alive())
	switch what := o.rng.IntN(8); {
	case what == 0 && len(o.nodes) < 10:
		o.addStranger(o.who, "other settings")
		o.ledger.seen["other declarations"]++
	case what == 1 && len(o.nodes) < 10:
		o.addStranger(map[authority]authority{byRing: byCoordinator, byCoordinator: byRing}[o.who], "other authority")
		o.ledger.seen["other authorities"]++
	case what < 4 && o.who == byRing:
		restore := o.db.backup()
		o.release(pick(o.world, o.shards))
		o.after(o.upTo(5*time.Second), func() {
			o.note("the store is restored")
			restore()
			o.ledger.seen["restores"]++
		})
	case what < 4 && len(o.hosts()) > 3 && n != o.hosts()[0]:
		// The next coordinator places this node's shards elsewhere, and then gets its report.
		o.note("%s denies that it has joined the type", n.name)
		n.deniesUntil = o.now.Add(o.upTo(8 * time.Second))
		o.leave(o.hosts()[0])
	case what == 4:
		o.release(pick(o.world, o.shards))
	default:
		o.strike()
	}
}

// addStranger adds a node that declares the type differently, and sends to a shard that only it knows.
func (o *operator) addStranger(who authority, agree string) {
	n := o.newNode()
	n.declareWith(who, agree)
	n.join()
	o.admit(n, pick(o.world, []string{"host", "host", "edge"}))
	var ask func()
	ask = func() {
		if n.leaving || n.doomed {
			return
		}
		extra := strconv.Itoa(len(o.shards))
		n.tell(extra)
		if o.chance(0.1) {
			o.request(coordinator.Pin{Shard: extra, To: n.id.Address})
		}
		o.at(n, o.now.Add(o.upTo(4*time.Second)), ask)
	}
	o.at(n, o.now.Add(o.upTo(time.Second)), ask)
}

// endDeclarations lets all nodes with another declaration leave. In some worlds all the others leave
// first, one by one or together, so that the type changes hands.
func (o *operator) endDeclarations() {
	if o.chance(0.4) {
		pause := pick(o.world, []time.Duration{0, 2 * time.Second})
		for _, n := range slices.DeleteFunc(o.alive(), func(n *node) bool { return n.declared != "" }) {
			o.leave(n)
			o.run(pause)
			o.inspect()
		}
		o.run(20 * time.Second)
	}
	for _, n := range o.alive() {
		if n.declared != "" {
			o.leave(n)
		}
	}
	o.run(70 * time.Second)
	o.join("host")
}

// A proxy and the next coordinator each take the other for absent, so that neither has a reason to
// send the other a message. The proxy must learn of the coordinator from the node that it reports to.
func TestProxyFindsTheCoordinatorThatItTakesForAbsent(t *testing.T) {
	t.Parallel()
	w := newWorld(byCoordinator, 1, 6)
	w.tracing = true
	w.cfg.coordinator.Role, w.cfg.region.Role = "host", "host"
	w.join("host")
	w.join("edge")
	w.run(3 * time.Second)
	first, proxy := w.nodes[0], w.nodes[1]
	w.join("host")
	w.join("host")
	w.run(3 * time.Second)
	proxy.hear(w.nodes[2].id, nil)
	proxy.deniesUntil = w.now.Add(5 * time.Second)
	w.leave(first)
	w.run(10 * time.Second)
	w.mustAnswer(t)
}
