package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
)

// errOutdated means that an attempt had no effect, and that one with the corrected state may succeed.
var errOutdated = errors.New("shards or entities keep changing during the commit")

// An attempt turns a batch into an input, and its outcome into the writer's next state. It does no I/O.
type attempt struct {
	writer *writerState
	batch  *store.Batch
	mail   *batchMail
	in     input

	shards   []*shardUse // of each write
	bound    []*shardUse
	unbound  []*shardUse
	added    []int // the writes whose snapshot is found by its key
	replaced []int // those whose snapshot is found by its address
}

// A shardUse is a tenure's part in an attempt.
type shardUse struct {
	tenure    *store.Tenure
	binding   *binding // an unbound shard's has the ID -unbound
	unbound   int      // its place in attempt.unbound, from 1; 0 if it is bound
	events    int64
	exclusive bool
}

func newAttempt(w *writerState, b *store.Batch, mail *batchMail, m mode) *attempt {
	a := &attempt{writer: w, batch: b, mail: mail, shards: make([]*shardUse, len(b.Writes))}
	a.in = input{mode: m, ring: b.Ring(), writer: b.Writer, previous: w.last, number: b.Number, fence: w.fence}
	a.in.payload = make([]byte, 0, dataSize(b.Writes))
	positions := a.useShards()
	for _, i := range sortedBy(b.Writes, func(w *store.Write) string { return w.Entity }) {
		a.addWrite(i, positions[i])
	}
	mail.addTo(&a.in)
	return a
}

// dataSize returns the size of the payload, without index entries.
func dataSize(writes []store.Write) (size int) {
	for i := range writes {
		w := &writes[i]
		for _, e := range w.Events {
			size += len(e.Data)
		}
		for j := range w.Mail.Outbox {
			m := &w.Mail.Outbox[j]
			size += len(m.Entity) + len(m.Key) + len(m.Data)
		}
		for _, r := range w.Results {
			size += len(r.Data)
		}
		if w.Snapshot != nil {
			size += len(w.Snapshot.Data)
		}
	}
	return size
}

// useShards adds the batch's shards, and returns the position that each write's events follow.
func (a *attempt) useShards() (positions []int64) {
	type key struct {
		shard string
		epoch store.Epoch
	}
	n := len(a.shards)
	uses, seen, positions := make([]shardUse, n), make(map[key]*shardUse, n), make([]int64, n)
	for i := range a.batch.Writes {
		w := &a.batch.Writes[i]
		k := key{w.Tenure.Shard.ID, w.Tenure.Epoch}
		use := seen[k]
		if use == nil {
			use = &uses[i]
			seen[k], use.tenure, use.binding = use, &w.Tenure, a.writer.shards[k.shard]
			if use.binding != nil && use.binding.epoch == k.epoch {
				a.bound = append(a.bound, use)
				a.in.bound.int(use.binding.id)
				a.in.fence = min(a.in.fence, use.binding.fence)
			} else {
				a.unbound = append(a.unbound, use)
				use.binding, use.unbound = &binding{epoch: k.epoch, id: -int64(len(a.unbound))}, len(a.unbound)
			}
		}
		a.shards[i], positions[i] = use, use.binding.position+use.events
		use.events += int64(len(w.Events))
		use.exclusive = use.exclusive || !keepsBinding(w)
	}
	for _, use := range a.unbound {
		t := use.tenure
		a.in.tenures.row().text(t.Shard.ID).int(int64(t.Epoch.Term)).int(int64(t.Epoch.N)).bool(use.exclusive)
	}
	return positions
}

func (a *attempt) addWrite(i int, position int64) {
	w, use, in := &a.batch.Writes[i], a.shards[i], &a.in
	known := a.writer.entities.get(w.Entity)
	isKnown := known.shard == use.binding && known.head == w.After
	if in.locking && !in.mayExist { // only a repeated attempt has mayExist
		known = in.addresses.find(w)
		isKnown = known.address != rowAddress{}
	}
	if !isKnown {
		in.heads.row().index(i).text(w.Entity).int(w.After).int(snapshotSeq(w)).index(use.unbound)
		known = entityState{}
	}
	if w.NewAt != 0 {
		in.newAt = min(cmp.Or(in.newAt, w.NewAt), w.NewAt)
	}
	for j := range w.Events {
		in.record(&in.events, w.Entity, &w.Events[j]).int(use.binding.id).int(position + int64(j) + 1)
	}
	if w.Snapshot != nil {
		writes, list := &a.added, &in.added
		if known.address != (rowAddress{}) {
			writes, list = &a.replaced, &in.replaced
		}
		*writes = append(*writes, i)
		in.record(list, w.Entity, &w.Snapshot.Record).int(w.Snapshot.Origin).int(w.After).address(known.address)
	}
	if w.Prune > 0 {
		in.prunings.row().text(w.Entity).int(w.After).int(w.Prune)
	}
	in.addResults(w)
	in.addEntries(i, w)
	a.addCancellations(i)
}

func snapshotSeq(w *store.Write) int64 {
	if w.Snapshot == nil {
		return 0
	}
	return w.Snapshot.Seq
}

// conclude updates the writer's state and returns the result of Commit, or errOutdated.
func (a *attempt) conclude(o *outcome) error {
	switch o.verdict {
	case applied:
		a.committed(o)
		a.mail.stored(o)
		return nil
	case refusedWrites:
		return o.refusals
	case staleWrites:
		return a.stale(o)
	case belowFloor:
		return a.belowFloor(o.floor)
	case otherBatch:
		if err := a.writer.observe(o.lastBatch); err != nil || a.writer.last >= a.batch.Number {
			return err
		}
	case lostShards:
		if o.shared {
			a.writer.sharing.lostBinding(time.Now())
		}
		for _, use := range a.bound {
			if slices.Contains(o.lost, use.binding.id) {
				delete(a.writer.shards, use.tenure.Shard.ID)
			}
		}
	case noVerdict:
		return errors.New("the commit has returned no outcome")
	}
	return errOutdated
}

func (a *attempt) stale(o *outcome) store.Refusals {
	refused := store.Refusals{}
	for i, use := range a.shards {
		w := &a.batch.Writes[i]
		e := w.Tenure.Epoch
		if use.unbound > 0 && o.epochs != nil {
			e = o.epochs[use.unbound-1]
		}
		head, ok := o.heads[i]
		if !ok {
			head = w.After
		}
		if err := w.Admit(e, head); err != nil {
			refused[i] = err
		}
	}
	return refused
}

func (a *attempt) belowFloor(floor int64) store.Refusals {
	refused := store.Refusals{}
	for i := range a.batch.Writes {
		if at := a.batch.Writes[i].NewAt; at != 0 && at <= floor {
			refused[i] = fmt.Errorf("%w: new entities begin above %d", store.ErrConflict, floor)
		}
	}
	return refused
}

func (a *attempt) committed(o *outcome) {
	w := a.writer
	w.last, w.fence = a.batch.Number, o.fence
	if a.in.locking {
		a.in.addresses.remember(a.batch, slices.Concat(a.added, a.replaced), o.addresses)
		return
	}
	for i, use := range a.unbound {
		use.binding.id, use.binding.position = o.bound[i].id, o.bound[i].position
		w.shards[use.tenure.Shard.ID] = use.binding
	}
	for _, use := range slices.Concat(a.bound, a.unbound) {
		use.binding.position, use.binding.fence = use.binding.position+use.events, w.fence
	}
	for i, use := range a.shards {
		write := &a.batch.Writes[i]
		w.rememberReminders(write, a.mail.cancels[i], use.binding)
		next := entityState{shard: use.binding, head: write.Head()}
		if next.head == write.After {
			if before := w.entities.get(write.Entity); before.shard == next.shard && before.head == next.head {
				next = before
			}
		}
		if !creates(write) || write.NewAt != 0 || w.entities.get(write.Entity).shard != nil {
			w.entities.set(write.Entity, next)
		}
	}
	a.remember(slices.Concat(a.added, a.replaced), o.addresses)
}

// creates reports whether w is an entity's first change. Many entities never have a second, so the
// cache does not take them yet. One that was not loaded is a workflow's run, which has.
func creates(w *store.Write) bool { return w.After == 0 && w.Head() > 0 }

// remember keeps the addresses of snapshots. The next commit verifies the one that it uses.
func (a *attempt) remember(writes []int, addresses []rowAddress) {
	for n, i := range writes {
		write := &a.batch.Writes[i]
		state := a.writer.entities.get(write.Entity)
		if state.shard == nil {
			continue
		}
		if state.address = (rowAddress{}); write.Snapshot.Seq == state.head {
			state.address = addresses[n]
		}
		a.writer.entities.set(write.Entity, state)
	}
}
