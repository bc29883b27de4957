package postgres

import (
	"fmt"
	"math"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/troupe-go/troupe/store"
)

// A verdict says how a commit has ended.
type verdict int

const (
	noVerdict verdict = iota // the statement has failed, or has not run
	applied
	otherBatch // the writer's last batch is not the expected one
	lostShards
	staleWrites // epochs or sequence numbers differ
	belowFloor
	refusedWrites
)

// An outcome collects the rows that journal_apply returns. See journal_fact_kind.
type outcome struct {
	verdict verdict

	fence            int64
	bound            []binding    // of each tenure: its ID and position
	addresses        []rowAddress // of the added snapshots, then the replaced ones
	messages, firsts []int64
	inbox            inboxState

	lastBatch, floor int64
	lost             []int64
	shared           bool          // a commit that locks first has ended one of the lost bindings
	epochs           []store.Epoch // of each tenure, or none if all are right
	heads            map[int]int64 // by write
	refusals         store.Refusals
}

func (o *outcome) take(values [][]byte) error {
	row := textRow{values: values}
	item, value := row.int(1), row.int(2)
	switch string(values[0]) {
	case "done":
		o.verdict, o.fence = applied, value
	case "bound":
		o.bound = append(o.bound, binding{id: item, position: value})
	case "snapshot":
		var tid pgtype.TID
		row.err = tid.Scan(string(values[3]))
		o.addresses = append(o.addresses, rowAddress{tid.BlockNumber, tid.OffsetNumber})
	case "message":
		o.messages = append(o.messages, value)
	case "first":
		o.firsts = append(o.firsts, value)
	case "inbox":
		o.inbox = inboxState{server: string(values[4]), lastID: value, earliest: math.MaxInt64}
	case "last":
		o.verdict, o.lastBatch = otherBatch, value
	case "lost":
		o.verdict, o.lost = lostShards, append(o.lost, item)
	case "shared":
		o.verdict, o.lost, o.shared = lostShards, append(o.lost, item), true
	case "epoch":
		o.verdict, o.epochs = staleWrites, append(o.epochs, epoch(item, value))
	case "head":
		o.verdict, o.heads = staleWrites, with(o.heads, item, value)
	case "floor":
		o.verdict, o.floor = belowFloor, value
	case "no_message":
		o.refuse(item, store.ErrNoMessage)
	case "key_taken":
		o.refuse(item, store.ErrKeyTaken)
	default:
		return fmt.Errorf("unexpected outcome %.80q", values[0])
	}
	return row.err
}

func (o *outcome) refuse(write int64, err error) {
	o.verdict, o.refusals = refusedWrites, with(o.refusals, write, err)
}

// with sets an entry of a map that may be nil.
func with[V any](byWrite map[int]V, write int64, value V) map[int]V {
	if byWrite == nil {
		byWrite = map[int]V{}
	}
	byWrite[int(write)] = value
	return byWrite
}
