package hint

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
)

const (
	hintWriteTimeout = 10 * time.Second
	hintDeleteWait   = 2 * time.Second
)

// Table reads and writes the index tables. Concurrent writes share requests.
type Table struct {
	DB    *cql.DB
	Lanes *Lanes
	queue batch.Queue[*hintWrite]
}

type hintWrite struct {
	writes []cql.PlainWrite
	err    error
}

// NewTable returns the hints of a keyspace.
func NewTable(db *cql.DB, lanes *Lanes) *Table {
	x := &Table{DB: db, Lanes: lanes}
	x.queue.Run, x.queue.Overlap = x.flush, batch.Slow
	return x
}

// A Plan has the lane for each class of some new hints, and the views that it was chosen from.
type Plan struct {
	lanes map[string]Lane
	views map[string]*View
}

// Place gives a new hint the lane that the plan has for its class. That may be a lane of another
// class.
func (p Plan) Place(ref *Ref) {
	l := p.lanes[ref.Class]
	ref.Class, ref.Lane = l.Name, l.Number
}

// Plan chooses open lanes. Timed hints go to the ready class if one is due before the barrier.
func (x *Table) Plan(ctx context.Context, all []Hint) (Plan, error) {
	p := Plan{map[string]Lane{}, map[string]*View{}}
	choose := func(name string, from Class) (err error) {
		if p.views[from.Name] == nil {
			p.views[from.Name], err = x.Lanes.writable(ctx, from)
		}
		if err == nil && p.lanes[name].Class != from {
			p.lanes[name] = Lane{from, x.Lanes.choose(p.views[from.Name])}
		}
		return err
	}
	for _, h := range all {
		var err error
		if _, chosen := p.lanes[h.Class]; !chosen {
			err = choose(h.Class, h.InLane().Class)
		}
		if err == nil && h.Class == TimedClass && h.Due < p.views[TimedClass].Barrier {
			err = choose(TimedClass, Class{h.Cluster, ReadyClass})
		}
		if err != nil {
			return p, err
		}
	}
	return p, nil
}

// Add writes hints that were placed by a plan. It returns errChanged if the collector may have missed them.
// They have the lowest timestamp, so that a deletion wins whatever the clocks.
func (x *Table) Add(ctx context.Context, p Plan, all []Hint) error {
	var writes []cql.PlainWrite
	for _, h := range all {
		x.Lanes.Usage.Note(h.InLane(), LaneUsage{Added: 1})
		writes = append(writes, h.Insertion(x.DB, 1))
	}
	if err := x.write(ctx, writes); err != nil {
		return err
	}
	for _, v := range p.views {
		if v.age(time.Now()) < LaneLease {
			continue
		}
		current, err := x.Lanes.Refresh(ctx, v.Class)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(all, func(h Hint) bool { return h.Class == v.Name && !current.accepts(h) }) {
			return cql.ErrChanged
		}
	}
	return nil
}

// AddAnywhere writes hints that no entity refers to.
func (x *Table) AddAnywhere(ctx context.Context, all []Hint) error {
	for {
		p, err := x.Plan(ctx, all)
		if err != nil {
			return err
		}
		for i := range all {
			p.Place(&all[i].Ref)
		}
		err = x.Add(ctx, p, all)
		if !errors.Is(err, cql.ErrChanged) {
			return err
		}
	}
}

// Rewrite changes the value of a hint, if that exists.
func (x *Table) Rewrite(ctx context.Context, h Hint) error {
	stamp, err := x.Stamp(ctx, h.Key)
	if err != nil || stamp == 0 {
		return err
	}
	return x.write(ctx, []cql.PlainWrite{h.Insertion(x.DB, stamp+1)})
}

// Insertion returns the write of a hint with a timestamp.
func (h Hint) Insertion(db *cql.DB, stamp int64) cql.PlainWrite {
	return cql.Plain(3, `INSERT INTO `+h.InLane().Table(db)+` (cluster, class, lane, due, id, entity, nonce, value) VALUES (?,?,?,?,?,?,?,?) USING TIMESTAMP ?`,
		h.args(cql.Encode(h.Value), stamp)...)
}

const atHint = InLane + ` AND due = ? AND id = ? AND entity = ? AND nonce = ?`

func (k Key) args(more ...any) []any {
	return append(k.InLane().Args(k.Due, k.ID, k.Column(), k.Nonce), more...)
}

// Stamp returns the timestamp of a hint, or 0 if there is none.
func (x *Table) Stamp(ctx context.Context, k Key) (stamp int64, err error) {
	it := x.DB.Session.Query(`SELECT WRITETIME(value) FROM `+k.InLane().Table(x.DB)+atHint, k.args()...).IterContext(ctx)
	it.Scan(&stamp)
	return stamp, cql.Unknown(it.Close())
}

// Remove deletes false hints, even if ctx has ended. One that remains is settled by a later reader.
func (x *Table) Remove(ctx context.Context, keys ...Key) {
	if len(keys) == 0 {
		return
	}
	if ctx.Err() != nil {
		var cancel func()
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), hintDeleteWait)
		defer cancel()
	}
	var writes []cql.PlainWrite
	var fixed []Key
	for _, k := range keys {
		if k.InLane().Fixed() {
			fixed = append(fixed, k)
			continue
		}
		x.Lanes.Usage.Note(k.InLane(), LaneUsage{Deleted: 1})
		writes = append(writes, cql.Plain(3, `DELETE FROM `+k.InLane().Table(x.DB)+atHint, k.args()...))
	}
	_ = x.write(ctx, writes)
	x.removeFixed(ctx, fixed)
}

// ForwardOrRemove is remove, except that a hint with Forward is written again with a TTL. Its timestamp is above
// that of the insertion, and below that of any deletion.
func (x *Table) ForwardOrRemove(ctx context.Context, all []Hint) {
	var writes []cql.PlainWrite
	var removed []Key
	for _, h := range all {
		if h.Forward == nil {
			removed = append(removed, h.Key)
			continue
		}
		x.Lanes.Usage.Note(h.InLane(), LaneUsage{Deleted: 1})
		w := h.Insertion(x.DB, 2)
		w.CQL, w.Args = w.CQL+` AND TTL ?`, append(w.Args, cql.Seconds(forwardFor))
		writes = append(writes, w)
	}
	_ = x.write(ctx, writes) // after an error, a reader settles them
	x.Remove(ctx, removed...)
}

// removeFixed deletes hints of release 0.4.0, which have the timestamp of their writer's clock. A fixed high
// timestamp would need no read, but compaction could not drop such tombstones while the lane is in use.
func (x *Table) removeFixed(ctx context.Context, keys []Key) {
	stamps, _ := cql.MapAll(keys, func(k Key) (int64, error) { return x.Stamp(ctx, k) })
	stamp := slices.Max(append(stamps, time.Now().UnixMicro()))
	var writes []cql.PlainWrite
	for _, k := range keys {
		writes = append(writes, cql.Plain(4, `DELETE FROM `+k.InLane().Table(x.DB)+` USING TIMESTAMP ?`+atHint, append([]any{stamp}, k.args()...)...))
	}
	_ = x.write(ctx, writes)
}

func (x *Table) write(ctx context.Context, writes []cql.PlainWrite) error {
	if len(writes) == 0 {
		return nil
	}
	w := &hintWrite{writes: writes}
	if err := x.queue.Do(ctx, w, len(writes)*cql.StatementSize(writes[0].Statement)); err != nil {
		return cql.Unknown(err)
	}
	return w.err
}

func (x *Table) flush(group []*hintWrite) {
	ctx, cancel := context.WithTimeout(context.Background(), hintWriteTimeout)
	defer cancel()
	var all []cql.PlainWrite
	for _, w := range group {
		all = append(all, w.writes...)
	}
	err := cql.WritePlain(ctx, x.DB, all...)
	for _, w := range group {
		w.err = err
	}
}
