package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/internal/batchsize"
)

// errOutdated means that an attempt had no effect, and that one with the corrected state may succeed.
var errOutdated = errors.New("shards or entities keep changing during the commit")

// An attempt is a batch with what its writer knows. It turns its outcome into the writer's next state, and does no I/O.
type attempt struct {
	mode
	writer *writerState
	batch  *driver.Batch
	mail   *batchMail

	previous       int64 // the writer's last batch
	fence          int64 // see journal_part
	newAt          int64 // the lowest Write.NewAt, or 0
	bytes          int
	plans          []writePlan // of each write
	bound, unbound []*shardUse

	outcome         outcome
	sharedTooSlowly atomic.Bool // its shared request has timed out
}

// A mode says how a batch is committed.
type mode struct {
	transacts bool // it is a batch of transactions
	locking   bool // it locks its shards first, and binds none; the writer must have forgotten all
	mayExist  bool // of its results

	addresses *stateAddresses // used if it is locking
}

// A writePlan is what the writer knows about one write.
type writePlan struct {
	shard    *shardUse  // nil if the attempt is locking
	position int64      // that its events follow
	known    bool       // its sequence number needs no check
	address  rowAddress // of the snapshot that it replaces, or zero
	stored   rowAddress // of its snapshot, once it is applied
	cancels  []cancellation
}

// A shardUse is a tenure's part in an attempt.
type shardUse struct {
	tenure  *driver.Ownership
	binding *binding
	unbound int // its place in attempt.unbound, from 1; 0 if it is bound
	events  int64
}

func newAttempt(w *writerState, b *driver.Batch, hints *inboxHints, m mode) *attempt {
	a := &attempt{mode: m, writer: w, batch: b, mail: newBatchMail(b, hints), previous: w.last, fence: w.fence}
	a.bytes, a.plans = batchsize.Of(b.Writes), make([]writePlan, len(b.Writes))
	if !m.locking {
		a.useShards()
	}
	for i := range b.Writes {
		a.planWrite(i)
	}
	return a
}

// isShareable reports whether the attempt is expected to succeed quickly. A writer's first batch must create its row, and one
// whose last failure is after the given time may fail again. A batch of transactions never shares a request,
// because its node has already gathered those of all types.
func (a *attempt) isShareable(failedAfter time.Time) bool {
	timeout := a.batch.Timeout
	usualTimeout := timeout <= 0 || timeout >= 2*sharedTimeout && timeout < batch.IsolatedTimeout
	return usualTimeout && !a.transacts && a.previous > 0 && !a.mayExist && !a.writer.failed.After(failedAfter)
}

// useShards finds the bindings of the batch's shards, and the position that each write's events follow.
func (a *attempt) useShards() {
	type key struct {
		shard string
		epoch driver.Epoch
	}
	uses, seen := make([]shardUse, len(a.plans)), make(map[key]*shardUse, len(a.plans))
	for i := range a.batch.Writes {
		w := &a.batch.Writes[i]
		k := key{w.Ownership.Shard.ID, w.Ownership.Epoch}
		use := seen[k]
		if use == nil {
			use = &uses[i]
			seen[k], use.tenure, use.binding = use, &w.Ownership, a.writer.shards[k.shard]
			if use.binding != nil && use.binding.epoch == k.epoch {
				a.bound = append(a.bound, use)
				a.fence = min(a.fence, use.binding.fence)
			} else {
				a.unbound = append(a.unbound, use)
				use.binding, use.unbound = &binding{epoch: k.epoch}, len(a.unbound)
			}
		}
		a.plans[i].shard, a.plans[i].position = use, use.binding.position+use.events
		use.events += int64(len(w.Events))
	}
}

func (a *attempt) planWrite(i int) {
	w, plan := &a.batch.Writes[i], &a.plans[i]
	var shard *binding
	switch {
	case !a.locking:
		shard = plan.shard.binding
		if state := a.writer.entities.get(w.Entity); state.shard == shard && state.head == w.After {
			plan.known, plan.address = true, state.address
		}
	case !a.mayExist: // a repeated attempt uses no address
		plan.address = a.addresses.find(w).address
		plan.known = plan.address != rowAddress{}
	}
	if w.NewAt != 0 {
		a.newAt = min(cmp.Or(a.newAt, w.NewAt), w.NewAt)
	} else {
		plan.cancels = a.writer.cancellations(w.Entity, a.mail.cancels[i], shard)
	}
}

func snapshotSeq(w *driver.Write) int64 {
	if w.Snapshot == nil {
		return 0
	}
	return w.Snapshot.Seq
}

// conclude updates the writer's state and returns the result of Commit, or errOutdated.
func (a *attempt) conclude() error {
	o := &a.outcome
	switch o.verdict {
	case applied:
		a.committed(o)
		a.mail.stored(o)
		return nil
	case refusedWrites:
		return a.refusals(o)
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

// refusals returns the error of each refused write. An entity's own fault precedes the abort of its transaction.
func (a *attempt) refusals(o *outcome) driver.Refusals {
	refused := driver.Refusals{}
	maps.Copy(refused, o.refusals)
	for _, i := range o.changedReads {
		read := &a.batch.Reads[i]
		refused[read.Write] = fmt.Errorf("%w: index %q has changed", store.ErrAborted, read.Range.Index)
	}
	for i := range a.batch.Writes {
		w := &a.batch.Writes[i]
		if slices.ContainsFunc(w.Promises, func(p driver.Promise) bool { return o.epochOf(p.Ownership, o.locks[p.Ownership]) != p.Ownership.Epoch }) {
			refused[i] = store.ErrAborted
		}
		place := o.locks[w.Ownership]
		if !a.locking {
			place = a.plans[i].shard.unbound
		}
		head, differs := o.heads[i]
		if !differs {
			head = w.After
		}
		if err := w.Admit(o.epochOf(w.Ownership, place), head); err != nil {
			refused[i] = err
		}
	}
	return refused
}

func (a *attempt) belowFloor(floor int64) driver.Refusals {
	refused := driver.Refusals{}
	for i := range a.batch.Writes {
		if at := a.batch.Writes[i].NewAt; at != 0 && at <= floor {
			refused[i] = fmt.Errorf("%w: new entities begin above %d", store.ErrConflict, floor)
		}
	}
	return refused
}

func (a *attempt) committed(o *outcome) {
	w := a.writer
	w.last, w.fence = a.batch.Number, a.fence
	if a.locking {
		a.addresses.remember(a.batch, a.plans)
		return
	}
	for i, use := range a.unbound {
		use.binding.id, use.binding.position = o.bound[i].id, o.bound[i].position
		w.shards[use.tenure.Shard.ID] = use.binding
	}
	for _, use := range slices.Concat(a.bound, a.unbound) {
		use.binding.position, use.binding.fence = use.binding.position+use.events, w.fence
	}
	for i := range a.plans {
		write, use := &a.batch.Writes[i], a.plans[i].shard
		w.rememberReminders(write, a.mail.cancels[i], use.binding)
		next := entityState{shard: use.binding, head: write.Head()}
		if write.Snapshot != nil && write.Snapshot.Seq == next.head {
			next.address = a.plans[i].stored // the next commit verifies it
		} else if write.Snapshot == nil && next.head == write.After {
			if before := w.entities.get(write.Entity); before.shard == next.shard && before.head == next.head {
				next = before
			}
		}
		if !creates(write) || write.NewAt != 0 || w.entities.get(write.Entity).shard != nil {
			w.entities.set(write.Entity, next)
		}
	}
}

// creates reports whether w is an entity's first change. Many entities never have a second, so the
// cache does not take them yet. One that was not loaded is a workflow's run, which has.
func creates(w *driver.Write) bool { return w.After == 0 && w.Head() > 0 }
