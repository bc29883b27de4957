package postgres

import (
	"fmt"
	"math"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A verdict says how a commit has ended.
type verdict int

const (
	noVerdict verdict = iota // the statement has failed, or has not run
	applied
	otherBatch // the writer's last batch is not the expected one
	lostShards
	belowFloor
	refusedWrites
)

// An outcome collects the rows that journal_apply_all returns. See journal_finding.
type outcome struct {
	verdict verdict

	fences           map[int]int64 // by the place of a part
	bound            []binding     // of each tenure: its ID and position
	addresses        []rowAddress  // of the added snapshots, then the replaced ones
	messages, firsts []int64
	inbox            inboxState

	lastBatch, floor int64
	lost             []int64
	shared           bool                     // a commit that locks first has ended one of the lost bindings
	epochs           []driver.Epoch           // of each tenure, or none if all are right
	heads            map[int]int64            // by write
	locks            map[driver.Ownership]int // the places in epochs, if the request locks its shards first
	changedReads     []int64
	refusals         driver.Refusals
}

// epochOf returns the stored epoch of a shard. place counts from 1, and is 0 for a bound shard.
func (o *outcome) epochOf(t driver.Ownership, place int) driver.Epoch {
	if place == 0 || o.epochs == nil {
		return t.Epoch
	}
	return o.epochs[place-1]
}

func (o *outcome) take(values [][]byte) error {
	row := textRow{values: values}
	item, value := row.int(1), row.int(2)
	switch string(values[0]) {
	case "done":
		o.verdict = applied
	case "fence":
		o.fences = with(o.fences, item, value)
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
		o.inbox = inboxState{server: string(values[3]), lastID: value, earliest: math.MaxInt64}
	case "last":
		o.verdict, o.lastBatch = otherBatch, value
	case "lost":
		o.verdict, o.lost = lostShards, append(o.lost, item)
	case "shared":
		o.verdict, o.lost, o.shared = lostShards, append(o.lost, item), true
	case "epoch":
		o.verdict, o.epochs = refusedWrites, append(o.epochs, epoch(item, value))
	case "head":
		o.verdict, o.heads = refusedWrites, with(o.heads, item, value)
	case "floor":
		o.verdict, o.floor = belowFloor, value
	case "changed":
		o.verdict, o.changedReads = refusedWrites, append(o.changedReads, item)
	case "aborted":
		o.refuse(item, store.ErrAborted)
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
