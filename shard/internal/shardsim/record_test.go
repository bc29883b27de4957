package shardsim

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/coordinator"
)

// A record models replicated allocations: a write and the read after it are separate steps, and a
// write that times out may take effect later.
type record struct {
	highest, succession coordinator.Record
	writers             map[string]coordinator.Record
	hosts               map[string]int64
	hostsTerm           uint64
	unrecorded          []int64 // nodes without the option
}

func newer(a, b coordinator.Record) bool {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Coordinator, b.Coordinator), cmp.Compare(a.Seq, b.Seq)) > 0
}

func (r *record) write(in coordinator.Record) {
	if newer(in, r.highest) {
		r.highest = in
	}
	if in.Succession != nil && newer(in, r.succession) {
		r.succession = in
	}
	for _, h := range in.Homes {
		if newer(in, r.writers[h.Shard]) {
			r.writers[h.Shard], r.hosts[h.Shard], r.hostsTerm = in, h.Node.UID, max(r.hostsTerm, in.Term)
		}
	}
}

func (r *record) read() coordinator.Recorded {
	out := coordinator.Recorded{OK: true, Term: r.highest.Term, Coordinator: r.highest.Coordinator, Hosts: maps.Clone(r.hosts), HostsTerm: r.hostsTerm}
	if !slices.ContainsFunc(r.unrecorded, func(uid int64) bool { return slices.Contains(r.succession.Succession, uid) }) {
		out.Succession = r.succession.Succession
	}
	return out
}

// coordinatorSettings leaves the option off on some nodes, as during a rolling upgrade.
func (w *world) coordinatorSettings(id member.ID) coordinator.Settings {
	set := w.cfg.coordinator
	if w.record != nil {
		if set.Replicated = w.chance(0.9); !set.Replicated {
			w.record.unrecorded = append(w.record.unrecorded, id.UID)
		}
	}
	return set
}

func (n *node) record(in coordinator.Record) {
	w := n.w
	answer := func(out coordinator.Recorded) { w.after(w.upTo(w.faults.delay), func() { n.step(out) }) }
	if !w.quiet && !w.ledger.strict && w.chance(0.1) {
		w.after(w.upTo(10*time.Second), func() { w.record.write(in) })
		answer(coordinator.Recorded{})
		return
	}
	w.after(w.upTo(w.faults.delay), func() {
		w.record.write(in)
		w.after(w.upTo(w.faults.delay), func() {
			out := w.record.read()
			if w.mutant == forgetsRecord {
				out.Hosts = nil
			}
			answer(out)
		})
	})
}
