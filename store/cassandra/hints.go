package cassandra

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/batch"
)

const (
	hintWriteTimeout = 10 * time.Second
	hintDeleteWait   = 2 * time.Second
)

// hints reads and writes the index tables. Concurrent writes share requests.
type hints struct {
	db    *database
	lanes *lanes
	queue batch.Queue[*hintWrite]
}

type hintWrite struct {
	writes []plainWrite
	err    error
}

func newHints(db *database, lanes *lanes) *hints {
	x := &hints{db: db, lanes: lanes}
	x.queue.Run, x.queue.Overlap = x.flush, batch.Slow
	return x
}

// errChanged means that an attempt relied on something that has changed. The caller starts over.
var errChanged = errors.New("changed meanwhile")

// A lanePlan has the lane for each class of some new hints, and the views that it was chosen from.
type lanePlan struct {
	lanes map[string]lane
	views map[string]*laneView
}

func (p lanePlan) place(ref *hintRef) {
	l := p.lanes[ref.Class]
	ref.Class, ref.Lane = l.name, l.number
}

// plan chooses open lanes. Timed hints go to the ready class if one is due before the barrier.
func (x *hints) plan(ctx context.Context, all []hint) (lanePlan, error) {
	p := lanePlan{map[string]lane{}, map[string]*laneView{}}
	choose := func(name string, from class) (err error) {
		if p.views[from.name] == nil {
			p.views[from.name], err = x.lanes.writable(ctx, from)
		}
		if err == nil && p.lanes[name].class != from {
			p.lanes[name] = lane{from, x.lanes.choose(p.views[from.name])}
		}
		return err
	}
	for _, h := range all {
		var err error
		if _, chosen := p.lanes[h.Class]; !chosen {
			err = choose(h.Class, h.lane().class)
		}
		if err == nil && h.Class == timedClass && h.Due < p.views[timedClass].Barrier {
			err = choose(timedClass, class{h.cluster, readyClass})
		}
		if err != nil {
			return p, err
		}
	}
	return p, nil
}

// add writes hints that were placed by a plan. It returns errChanged if the collector may have missed them.
// They have the lowest timestamp, so that a deletion wins whatever the clocks.
func (x *hints) add(ctx context.Context, p lanePlan, all []hint) error {
	var writes []plainWrite
	for _, h := range all {
		x.lanes.usage.note(h.lane(), laneUsage{added: 1})
		writes = append(writes, h.insertion(x.db, 1))
	}
	if err := x.write(ctx, writes); err != nil {
		return err
	}
	for _, v := range p.views {
		if v.age(time.Now()) < laneLease {
			continue
		}
		current, err := x.lanes.refresh(ctx, v.class)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(all, func(h hint) bool { return h.Class == v.name && !current.accepts(h) }) {
			return errChanged
		}
	}
	return nil
}

// addAnywhere writes hints that no entity refers to.
func (x *hints) addAnywhere(ctx context.Context, all []hint) error {
	for {
		p, err := x.plan(ctx, all)
		if err != nil {
			return err
		}
		for i := range all {
			p.place(&all[i].hintRef)
		}
		err = x.add(ctx, p, all)
		if !errors.Is(err, errChanged) {
			return err
		}
	}
}

// rewrite changes the value of a hint, if that exists.
func (x *hints) rewrite(ctx context.Context, h hint) error {
	stamp, err := x.stamp(ctx, h.hintKey)
	if err != nil || stamp == 0 {
		return err
	}
	return x.write(ctx, []plainWrite{h.insertion(x.db, stamp+1)})
}

func (h hint) insertion(db *database, stamp int64) plainWrite {
	return plain(3, `INSERT INTO `+h.lane().table(db)+` (cluster, class, lane, due, id, entity, nonce, value) VALUES (?,?,?,?,?,?,?,?) USING TIMESTAMP ?`,
		h.args(encode(h.hintValue), stamp)...)
}

const atHint = inLane + ` AND due = ? AND id = ? AND entity = ? AND nonce = ?`

func (k hintKey) args(more ...any) []any {
	return append(k.lane().args(k.Due, k.ID, k.column(), k.Nonce), more...)
}

// stamp returns the timestamp of a hint, or 0 if there is none.
func (x *hints) stamp(ctx context.Context, k hintKey) (stamp int64, err error) {
	it := x.db.session.Query(`SELECT WRITETIME(value) FROM `+k.lane().table(x.db)+atHint, k.args()...).IterContext(ctx)
	it.Scan(&stamp)
	return stamp, unknown(it.Close())
}

// remove deletes false hints, even if ctx has ended. One that remains is settled by a later reader.
func (x *hints) remove(ctx context.Context, keys ...hintKey) {
	if len(keys) == 0 {
		return
	}
	if ctx.Err() != nil {
		var cancel func()
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), hintDeleteWait)
		defer cancel()
	}
	var writes []plainWrite
	var fixed []hintKey
	for _, k := range keys {
		if k.lane().fixed() {
			fixed = append(fixed, k)
			continue
		}
		x.lanes.usage.note(k.lane(), laneUsage{deleted: 1})
		writes = append(writes, plain(3, `DELETE FROM `+k.lane().table(x.db)+atHint, k.args()...))
	}
	_ = x.write(ctx, writes)
	x.removeFixed(ctx, fixed)
}

// forwardOrRemove is remove, except that a hint with Forward is written again with a TTL. Its timestamp is above
// that of the insertion, and below that of any deletion.
func (x *hints) forwardOrRemove(ctx context.Context, all []hint) {
	var writes []plainWrite
	var removed []hintKey
	for _, h := range all {
		if h.Forward == nil {
			removed = append(removed, h.hintKey)
			continue
		}
		x.lanes.usage.note(h.lane(), laneUsage{deleted: 1})
		w := h.insertion(x.db, 2)
		w.cql, w.args = w.cql+` AND TTL ?`, append(w.args, seconds(forwardFor))
		writes = append(writes, w)
	}
	_ = x.write(ctx, writes) // after an error, a reader settles them
	x.remove(ctx, removed...)
}

// removeFixed deletes hints of release 0.4.0, which have the timestamp of their writer's clock. A fixed high
// timestamp would need no read, but compaction could not drop such tombstones while the lane is in use.
func (x *hints) removeFixed(ctx context.Context, keys []hintKey) {
	stamps, _ := mapAll(keys, func(k hintKey) (int64, error) { return x.stamp(ctx, k) })
	stamp := slices.Max(append(stamps, time.Now().UnixMicro()))
	var writes []plainWrite
	for _, k := range keys {
		writes = append(writes, plain(4, `DELETE FROM `+k.lane().table(x.db)+` USING TIMESTAMP ?`+atHint, append([]any{stamp}, k.args()...)...))
	}
	_ = x.write(ctx, writes)
}

func (x *hints) write(ctx context.Context, writes []plainWrite) error {
	if len(writes) == 0 {
		return nil
	}
	w := &hintWrite{writes: writes}
	if err := x.queue.Do(ctx, w, len(writes)*statementSize(writes[0].statement)); err != nil {
		return unknown(err)
	}
	return w.err
}

func (x *hints) flush(group []*hintWrite) {
	ctx, cancel := context.WithTimeout(context.Background(), hintWriteTimeout)
	defer cancel()
	var all []plainWrite
	for _, w := range group {
		all = append(all, w.writes...)
	}
	err := writePlain(ctx, x.db, all...)
	for _, w := range group {
		w.err = err
	}
}
