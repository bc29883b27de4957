package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
)

// splits are combinations of faults that are likely to split a cluster. Only the verdict log
// withstands them all.
var splits = []fault{
	{"split", (*World).split},
	{"silence", (*World).silenceOne},
	{"evict and leave", (*World).evictAndLeave},
	{"freeze", (*World).freezeSome},
	{"displace", (*World).displaceOne},
	{"stale joiner", (*World).strandJoiner},
	{"half promoted", (*World).interruptPromotion},
	{"rollout", (*World).replaceSide},
	{"restore", (*World).restoreStore},
	{"slow store", (*World).slowStore},
	{"no store", (*World).cutStoreOfSome},
	{"down", (*World).killAndDown},
	{"crash loop", (*World).crashInALoop},
}

// A divide is a partition into two sides. A place that is on neither reaches both.
type divide struct {
	w     *World
	sides [2][]int
	mends map[int][]func() // by place
	ended bool
}

func (w *World) newDivide(one, other []*node) *divide {
	d := &divide{w: w, mends: map[int][]func(){}}
	for side, nodes := range [][]*node{one, other} {
		for _, n := range nodes {
			d.put(n.place, side)
		}
	}
	return d
}

// put moves a place to a side.
func (d *divide) put(place, side int) {
	if d.ended {
		return
	}
	d.free(place)
	for _, other := range d.sides[1-side] {
		a, b := placeAddress(place), placeAddress(other)
		mends := []func(){d.w.cut(a, b), d.w.cut(b, a)}
		d.mends[place] = append(d.mends[place], mends...)
		d.mends[other] = append(d.mends[other], mends...)
	}
	d.sides[side] = append(d.sides[side], place)
}

// free lets a place reach both sides.
func (d *divide) free(place int) {
	for _, mend := range d.mends[place] {
		mend()
	}
	for side := range d.sides {
		d.sides[side] = slices.DeleteFunc(d.sides[side], func(p int) bool { return p == place })
	}
}

func (d *divide) end() {
	for _, place := range slices.Concat(d.sides[:]...) {
		d.free(place)
	}
	d.ended = true
}

// join starts a new node on a side, mostly in the data center of that side's first node.
func (d *divide) join(side int) *node {
	place := d.w.claim()
	if len(d.sides[side]) > 0 && !d.w.maybe(4) {
		d.w.centers[place] = d.w.nodes[d.sides[side][0]].view.DataCenter
	}
	d.put(place, side)
	d.w.boot(place, d.w.joining(place))
	d.w.faultf("%s joins on side %d", d.w.nodes[place].id, side)
	return d.w.nodes[place]
}

// restart kills the node at a place, and starts its successor on a side.
func (d *divide) restart(place, side int) {
	d.w.dies(d.w.nodes[place])
	d.put(place, side)
	d.w.boot(place, d.w.joining(place))
	d.w.faultf("%s restarts on side %d", placeAddress(place), side)
}

// halves draws two groups of all places: at random, or by data center. The smaller comes first.
func (w *World) halves() (one, other []*node) {
	byCenter, center := w.maybe(2), w.nodes[0].view.DataCenter
	byCenter = byCenter && slices.ContainsFunc(w.nodes, func(n *node) bool { return n.view.DataCenter != center })
	for _, n := range w.nodes {
		if byCenter && n.view.DataCenter == center || !byCenter && w.maybe(2) {
			one = append(one, n)
		} else {
			other = append(other, n)
		}
	}
	if len(other) < len(one) {
		return other, one
	}
	return one, other
}

// allBut returns the nodes at all places except one.
func (w *World) allBut(n *node) []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(o *node) bool { return o == n })
}

// split cuts the cluster in two. One side may lose the store too. Meanwhile nodes join on either side,
// and restart on either side.
func (w *World) split() (string, bool) {
	one, other := w.halves()
	d, lasts := w.newDivide(one, other), w.between(5*time.Second, 70*time.Second)
	w.later(lasts, d.end)
	if w.maybe(2) {
		w.cutStore(w.between(5*time.Second, 50*time.Second), [][]*node{one, other}[w.dice.IntN(2)]...)
	}
	if w.maybe(3) {
		w.restoreStore()
	}
	for range w.dice.IntN(4) {
		w.later(w.between(0, 20*time.Second), func() { d.join(w.dice.IntN(2)) })
	}
	for range w.dice.IntN(3) {
		w.later(w.between(0, 25*time.Second), func() { d.restart(w.dice.IntN(len(w.nodes)), w.dice.IntN(2)) })
	}
	return fmt.Sprintf("%v for %v", d.sides, lasts), true
}

// silenceOne cuts a node off, often from the store too, and lets it back while it is being evicted.
// The member that evicts it may be leaving, or may die and be downed by hand.
func (w *World) silenceOne() (string, bool) {
	n, ok := w.some()
	if !ok {
		return "", false
	}
	others := w.others(n)
	d, lasts := w.newDivide([]*node{n}, others), w.between(3*time.Second, 8*time.Second)
	loseStore := func(_, _ *node) { w.cutStore(w.between(3*time.Second, 40*time.Second), n) }
	if w.maybe(3) { // It may then still hold its lease.
		w.upon(named, n, loseStore)
	} else if !w.maybe(6) {
		loseStore(nil, n)
	}
	if len(others) > 0 && w.maybe(3) {
		leaver := others[w.dice.IntN(len(others))]
		w.later(w.between(0, 4*time.Second), func() { w.leave(leaver) })
	}
	comeBack := func(_, _ *node) {
		if !w.maybe(3) {
			n.inboxFullUntil = w.now.Add(w.between(0, 3*time.Second))
		}
		w.later(w.soon(200*time.Millisecond), d.end)
	}
	switch w.dice.IntN(4) {
	case 0:
		w.upon(named, n, comeBack)
	case 1:
		w.upon(fenced, n, comeBack)
	case 2:
		w.upon(fenced, n, func(by, _ *node) { w.faultf("down %s", w.killAndDownThrough(by, n)) })
	default:
		w.later(lasts, d.end)
	}
	return fmt.Sprintf("%s towards %d", n.id, len(others)), true
}

// evictAndLeave cuts a node off from the others and the store. The member that writes the verdict on
// it then leaves, while the node is back but drops all gossip.
func (w *World) evictAndLeave() (string, bool) {
	n, ok := w.some()
	if !ok {
		return "", false
	}
	d := w.newDivide([]*node{n}, w.allBut(n))
	w.cutStore(w.between(5*time.Second, 30*time.Second), n)
	w.upon(named, n, func(by, _ *node) {
		n.inboxFullUntil = w.now.Add(w.between(0, 5*time.Second))
		d.end()
		w.leave(by)
	})
	return n.id.String(), true
}

// freezeSome suspends the machine of most nodes. They may wake without the store and the others.
func (w *World) freezeSome() (string, bool) {
	others, frozen := w.halves()
	lasts := w.between(20*time.Second, 45*time.Second)
	var ids []member.ID
	for _, n := range frozen {
		n.pausedUntil = w.now.Add(lasts)
		ids = append(ids, n.id)
	}
	if !w.maybe(3) {
		w.later(lasts+w.between(0, 20*time.Second), w.newDivide(frozen, others).end)
		w.cutStore(lasts+w.between(0, 20*time.Second), frozen...)
	}
	return fmt.Sprintf("%v for %v", ids, lasts), len(frozen) > 0
}

// displaceOne moves a node's address to a successor while its process runs on, with or without its
// links. Either it or the others may lose the store. Its machine is shut down in the end.
func (w *World) displaceOne() (string, bool) {
	n, ok := w.some()
	if !ok {
		return "", false
	}
	n.deaf, n.offline = true, !w.maybe(3)
	lasts := w.between(5*time.Second, 50*time.Second)
	switch w.dice.IntN(3) {
	case 0:
		w.cutStore(lasts, n)
	case 1:
		w.cutStore(lasts, w.allBut(n)...)
	}
	w.displaced = append(w.displaced, n)
	w.boot(n.place, w.joining(n.place))
	w.after(time.Minute, func() { w.dies(n) })
	return fmt.Sprintf("%s, offline: %v", n.id, n.offline), true
}

// strandJoiner cuts a node off just as it joins or comes up. Others join meanwhile, and then a member
// restarts and reaches only the stale node.
func (w *World) strandJoiner() (string, bool) {
	old, ok := w.some()
	if !ok {
		return "", false
	}
	d := w.newDivide(nil, w.nodes)
	if w.maybe(2) { // Only this member hears of the joiner.
		d.free(old.place)
	} else {
		d.end()
		d = w.newDivide(nil, nil)
	}
	stale := d.join(0)
	w.upon([]moment{joined, cameUp}[w.dice.IntN(2)], stale, func(_, _ *node) {
		for _, n := range w.allBut(stale) {
			d.put(n.place, 1)
		}
		if w.maybe(2) {
			w.cutStore(w.between(5*time.Second, 40*time.Second), stale)
		}
		for range w.dice.IntN(3) {
			w.later(w.soon(10*time.Second), func() { d.join(1) })
		}
		w.later(w.between(0, 16*time.Second), func() { d.restart(old.place, 0) })
	})
	w.later(w.between(20*time.Second, 70*time.Second), d.end)
	return fmt.Sprintf("%s, before %s restarts", stale.id, old.id), true
}

// interruptPromotion cuts a leader and a joiner off just as the one promotes the other. The leader
// then restarts on the other side, whose older members die soon after.
func (w *World) interruptPromotion() (string, bool) {
	others := slices.Clone(w.nodes)
	w.add()
	joiner := w.nodes[len(w.nodes)-1]
	w.upon(promoted, joiner, func(leader, _ *node) {
		d := w.newDivide([]*node{joiner}, w.allBut(joiner))
		d.put(leader.place, 0)
		w.later(w.soon(time.Second), func() { d.restart(leader.place, 1) })
		w.later(w.between(time.Second, 5*time.Second), func() {
			for _, n := range others {
				w.dies(n)
			}
			w.faultf("the older members die")
		})
		w.later(w.between(20*time.Second, 70*time.Second), d.end)
	})
	return joiner.id.String(), true
}

// replaceSide cuts the cluster in two, and replaces the nodes of one side as a rolling update does.
// The old ones restart on the other side.
func (w *World) replaceSide() (string, bool) {
	old, other := w.halves()
	d := w.newDivide(old, other)
	for range 1 + w.dice.IntN(2) {
		w.later(w.soon(3*time.Second), func() { d.join(0) })
	}
	for _, n := range old {
		w.later(w.between(2*time.Second, 20*time.Second), func() { d.restart(n.place, 1) })
	}
	w.later(w.between(20*time.Second, 70*time.Second), d.end)
	return fmt.Sprint(d.sides), true
}

// restoreStore has the store lose its last writes, some time after its next verdict.
func (w *World) restoreStore() (string, bool) {
	w.upon(named, nil, func(_, _ *node) {
		wait := w.between(0, 25*time.Second)
		if w.maybe(3) {
			wait = w.soon(5 * time.Second)
		}
		since := w.now.Add(w.between(-4*time.Second, time.Second))
		w.later(wait, func() {
			w.faultf("the store loses its writes since %v", since.Sub(birth))
			w.loseWrites(since)
		})
	})
	return "after the next verdict", true
}

// slowStore makes all requests slow until the world heals. Some are overtaken by later ones.
func (w *World) slowStore() (string, bool) {
	w.store.latency = w.soon(3 * time.Second)
	if w.maybe(2) {
		w.store.latency = w.between(time.Second, 3*time.Second)
	}
	if w.maybe(2) {
		w.store.stale = w.dice.Float64() * 0.5
	}
	return fmt.Sprintf("takes %v, and %.0f %% of the requests are overtaken", w.store.latency, 100*w.store.stale), true
}

func (w *World) cutStoreOfSome() (string, bool) {
	some, other := w.halves()
	if w.maybe(2) {
		some = other
	}
	w.cutStore(w.between(time.Second, 40*time.Second), some...)
	return "for some nodes", len(some) > 0
}

// cutStore keeps nodes from the store for a while.
func (w *World) cutStore(d time.Duration, nodes ...*node) {
	for _, n := range nodes {
		n.storeCutUntil = timing.Later(n.storeCutUntil, w.now.Add(d))
		w.faultf("%s loses the store for %v", n.id, d)
	}
}

// killAndDown plays an operator who stops a node and then downs it by hand.
func (w *World) killAndDown() (string, bool) {
	n, ok := w.some()
	via, _ := w.some()
	if !ok {
		return "", false
	}
	return w.killAndDownThrough(n, via), true
}

func (w *World) killAndDownThrough(n, via *node) string {
	w.end(n, "stopped by the operator")
	w.downByHand(n.id, via)
	return fmt.Sprintf("%s through %s", n.id, via.id)
}

// downByHand downs a member through a node. The command names an address, so the operator first
// makes sure that the node has the same member there. If the node refuses, the operator forces the
// down, unless a member that the node does not list runs in that data center.
func (w *World) downByHand(id member.ID, via *node) {
	w.afterOn(via, 0, func() {
		target, isListed := via.view.Member(id)
		if !isListed {
			return
		}
		if via.core.Machine().DownCheck().Refusal(id.Address) != "" && w.hasUnlisted(via, target.DataCenter) {
			w.sometimes("a down is refused")
			return
		}
		w.step(via, gossip.Down{Address: id.Address})
	})
}

// hasUnlisted reports whether a member runs in a data center without being in a node's view.
func (w *World) hasUnlisted(via *node, dataCenter string) bool {
	return slices.ContainsFunc(w.processes(), func(n *node) bool {
		isThere := n.isMember() && n.view.Cluster == via.view.Cluster && n.view.DataCenter == dataCenter
		return isThere && member.Absent(via.view, n.id)
	})
}

func (w *World) leave(n *node) {
	w.faultf("%s leaves", n.id)
	w.order(n, gossip.Leave{Address: n.id.Address})
}

// crashInALoop starts a further process again and again, which dies soon after each start. A member may leave meanwhile.
func (w *World) crashInALoop() (string, bool) {
	place, lives, rests := w.claim(), w.between(0, 2*time.Second), w.between(0, 5*time.Second)
	for i := range 2 + w.dice.IntN(5) {
		w.later(time.Duration(i)*(lives+rests+time.Millisecond), func() {
			if w.nodes[place].running() { // Another fault has started it.
				return
			}
			w.boot(place, w.joining(place))
			n := w.nodes[place]
			w.after(lives, func() { w.dies(n) })
		})
	}
	if n, ok := w.some(); ok && w.maybe(2) {
		w.later(w.between(0, 10*time.Second), func() { w.order(n, gossip.Leave{Address: n.id.Address}) })
	}
	return fmt.Sprintf("%s lives for %v and rests for %v", placeAddress(place), lives, rests), true
}
