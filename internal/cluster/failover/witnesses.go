package failover

import (
	"cmp"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/timing"
)

// witnesses are the members that this node pings.
//
// Invariant: every member that may fence this node is in all, and is armed.
type witnesses struct {
	timeout  time.Duration
	all      []*witness
	excluded []member.ID // members that cannot be witnesses

	seq  uint64        // of the last round of pings
	sent [32]time.Time // of the last rounds, by seq; they outlast the timeout
}

type witness struct {
	id    member.ID
	acked time.Time // when the last acknowledged ping was sent
	armed uint64    // the last ping with a timeout; zero once a later one without is acknowledged
}

// deadline returns when the first acknowledgement runs out, or zero if no witness is armed.
func (ws *witnesses) deadline() (at time.Time) {
	for _, w := range ws.all {
		if w.armed != 0 {
			at = timing.Earliest(at, w.acked.Add(ws.timeout))
		}
	}
	return at
}

// choose returns this node's two neighbors on each side in the order of UIDs, which is random. It
// skips joining members, which cannot propose a verdict, and may belong to a process that crashes in a loop.
func (ws *witnesses) choose(v *member.View, byLog member.Set) []member.ID {
	ring := member.SelectIDs(v.Members, func(m member.Member) bool {
		stays := m.Status != member.Down && m.Status != member.Exiting && !byLog.Has(m.ID)
		mayWitness := m.UpNumber != member.NeverUp || m.ID == v.Self
		return stays && mayWitness && m.DataCenter == v.DataCenter && !slices.Contains(ws.excluded, m.ID)
	})
	sorting.Stable(ring, func(a, b member.ID) int { return cmp.Compare(a.UID, b.UID) })
	i := slices.Index(ring, v.Self)
	if i < 0 {
		return nil
	}
	ring = slices.Concat(ring[i+1:], ring[:i])
	if len(ring) > 4 {
		ring = slices.Delete(ring, 2, len(ring)-2)
	}
	return ring
}

// mayArm reports whether a witness answers. A joining node arms its witnesses too, because the others
// cannot tell whether it has become Up before it fell silent.
func (ws *witnesses) mayArm(now time.Time, w *witness) bool {
	return w.armed != 0 || missedNone(now, w.acked, ws.timeout)
}

// enlist pings ahead of the next round if that adds or arms a witness. A node that has none would
// otherwise be left to the resolver if it failed within a second of its join.
func (ws *witnesses) enlist(now time.Time, v *member.View, wanted []member.ID) []Packet {
	gains := func(id member.ID) bool {
		w := ws.find(id)
		return w == nil || w.armed == 0 && ws.mayArm(now, w)
	}
	if !slices.ContainsFunc(wanted, gains) {
		return nil
	}
	return ws.ping(now, v, wanted)
}

// ping arms the wanted witnesses that answer, and disarms the others.
func (ws *witnesses) ping(now time.Time, v *member.View, wanted []member.ID) (send []Packet) {
	ws.seq++
	ws.sent[ws.seq%uint64(len(ws.sent))] = now
	for _, id := range wanted {
		if ws.find(id) == nil {
			ws.all = append(ws.all, &witness{id: id})
		}
	}
	for _, w := range ws.all {
		p := Ping{Seq: ws.seq, Cluster: v.Cluster}
		if ws.mayArm(now, w) && slices.Contains(wanted, w.id) {
			w.armed, p.Timeout = ws.seq, ws.timeout
		}
		if !member.Absent(v, w.id) {
			send = append(send, Packet{w.id, Message{Ping: &p}})
		}
	}
	return send
}

// acknowledged records an acknowledgement, and reports whether it came from an unarmed witness.
func (ws *witnesses) acknowledged(by member.ID, seq uint64) (unarmed bool) {
	w := ws.find(by)
	if w == nil || seq > ws.seq || ws.seq-seq >= uint64(len(ws.sent)) {
		return false
	}
	w.acked = timing.Later(w.acked, ws.sent[seq%uint64(len(ws.sent))])
	if seq > w.armed {
		w.armed = 0
	}
	return w.armed == 0
}

// forgetNamed drops the witnesses that the log names. Each stops before it reads any later verdict.
// That gossip has downed a witness is not enough, because it may still write or read one.
func (ws *witnesses) forgetNamed(byLog member.Set) {
	ws.all = slices.DeleteFunc(ws.all, func(w *witness) bool { return byLog.Has(w.id) })
}

// forget drops the disarmed witnesses that are not wanted, and those that have exited. One of those
// may have fenced this node before it exited, unless the node is permitted to act now.
func (ws *witnesses) forget(v *member.View, wanted []member.ID, permitted bool) {
	ws.excluded = slices.DeleteFunc(ws.excluded, func(id member.ID) bool { return member.Absent(v, id) })
	ws.all = slices.DeleteFunc(ws.all, func(w *witness) bool {
		end, _ := v.End(w.id)
		isSpare := w.armed == 0 && !slices.Contains(wanted, w.id)
		return isSpare || permitted && end == member.Exited
	})
}

// resigned drops a witness that will never fence this node. So a leave needs no store.
func (ws *witnesses) resigned(id member.ID) {
	ws.exclude(id)
	ws.all = slices.DeleteFunc(ws.all, func(w *witness) bool { return w.id == id })
}

// exclude keeps a witness from being chosen again.
func (ws *witnesses) exclude(id member.ID) {
	if ws.find(id) != nil && !slices.Contains(ws.excluded, id) {
		ws.excluded = append(ws.excluded, id)
	}
}

// anySilent reports whether an armed witness has acknowledged no ping that was sent since a time.
func (ws *witnesses) anySilent(since time.Time) bool {
	return slices.ContainsFunc(ws.all, func(w *witness) bool { return w.armed != 0 && w.acked.Before(since) })
}

func (ws *witnesses) find(id member.ID) *witness {
	if i := slices.IndexFunc(ws.all, func(w *witness) bool { return w.id == id }); i >= 0 {
		return ws.all[i]
	}
	return nil
}
