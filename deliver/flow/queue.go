package flow

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/internal/storage/storeuse"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

const storeTimeout = 10 * time.Second

// A queue stores a stream as one entity of the journal. Its events are the messages, and its
// snapshot lists the acknowledged ranges. The names and encodings here are stored data.
type queue struct {
	db       driver.Journal
	ring     driver.TypeID
	owner    driver.Ownership
	entity   string
	ranges   *wire.Value[[]window.Range]
	warnings *drops.Log
	writer   string
	batch    int64
	head     uint64
}

// openQueue fences out the last producer and returns its unacknowledged messages.
func openQueue(ctx context.Context, n *troupe.Node, stream string) (q *queue, pending []item, err error) {
	if err := storeuse.Of(n).Need(); err != nil {
		return nil, nil, err
	}
	db := n.Store()
	if db == nil {
		return nil, nil, ErrNoJournal
	}
	q = &queue{
		db: db, ring: driver.TypeID{Cluster: n.Name(), Type: "troupe.flow"}, entity: store.EntityKey(stream),
		writer: rand.Text(), warnings: portOf(n).warnings,
	}
	if q.ranges, err = wire.NewValue[[]window.Range]("acknowledged", nil); err == nil {
		err = q.claim(ctx, n.Store())
	}
	if err == nil {
		pending, err = q.load(ctx)
	}
	return q, pending, err
}

// claim takes the next epoch. Of two concurrent claims, one fails.
func (q *queue) claim(ctx context.Context, state driver.State) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	shard := q.ring.Shard(q.entity)
	last, err := state.Get(ctx, shard, "producer")
	if err == nil {
		q.owner = driver.Ownership{Shard: shard, Epoch: driver.Epoch{Term: 1, N: last.Epoch.N + 1}}
		_, err = state.Put(ctx, q.owner, "producer", last.Revision, []byte(q.writer))
	}
	return err
}

func (q *queue) page(ctx context.Context, after uint64, snapshot bool) (driver.History, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	pages, err := q.db.Load(ctx, q.ring, []driver.Query{{Entity: q.entity, After: int64(after), Limit: driver.MaxPage, Snapshot: snapshot}})
	if err != nil {
		return driver.History{}, err
	}
	return pages[0], nil
}

func (q *queue) load(ctx context.Context) (pending []item, err error) {
	h, err := q.page(ctx, 0, true)
	if err != nil || h.Head == 0 {
		return nil, err
	}
	acked, _, err := q.ranges.Decode(h.Snapshot.Data)
	if q.head = uint64(h.Head); err != nil || !intact(h.Snapshot.Record, q.head) {
		return nil, errors.New("the stored acknowledgements are damaged")
	}
	for seq := prefix(acked) + 1; seq <= q.head; seq, h.Events = seq+1, h.Events[1:] {
		if len(h.Events) == 0 {
			if h, err = q.page(ctx, seq-1, false); err != nil {
				return nil, err
			}
		}
		if len(h.Events) == 0 || !intact(h.Events[0], seq) {
			return nil, fmt.Errorf("stored message %d is missing or damaged", seq)
		}
		if len(acked) > 0 && acked[0].Hi < seq {
			acked = acked[1:]
		}
		if len(acked) == 0 || seq < acked[0].Lo {
			pending = append(pending, item{seq, h.Events[0].Data})
		}
	}
	return pending, nil
}

// commit repeats one batch until its outcome is known or ctx ends.
func (q *queue) commit(ctx context.Context, items []item, acked []window.Range) error {
	data, err := q.ranges.Append(nil, &acked)
	if err != nil {
		return err
	}
	w := driver.Write{Ownership: q.owner, Entity: q.entity, After: int64(q.head), Prune: int64(prefix(acked))}
	for _, it := range items {
		w.Events, q.head = append(w.Events, record(it.seq, "message", it.data)), it.seq
	}
	w.Snapshot = &driver.Snapshot{Record: record(q.head, "acknowledged", data)}
	q.batch++
	for backoff := nextBackoff(0); ; backoff = nextBackoff(backoff) {
		attempt, cancel := context.WithTimeout(ctx, storeTimeout)
		err := q.db.Commit(attempt, driver.Batch{Writer: q.writer, Number: q.batch, Writes: []driver.Write{w}})
		cancel()
		if err == nil || driver.Refused(err) || !wake.Sleep(ctx, backoff) {
			return err
		}
		q.warnings.Warn("flow commit failed; retrying", "commit", slog.String("stream", q.entity), slog.Any("error", err))
	}
}

// prefix returns the number up to which all messages are acknowledged.
func prefix(acked []window.Range) uint64 {
	if len(acked) == 0 || acked[0].Lo > 1 {
		return 0
	}
	return acked[0].Hi
}

func record(seq uint64, name string, data []byte) driver.Record {
	return driver.Record{Seq: int64(seq), Name: name, Data: data, Checksum: crc32.ChecksumIEEE(data)}
}

func intact(r driver.Record, seq uint64) bool {
	return uint64(r.Seq) == seq && r.Checksum == crc32.ChecksumIEEE(r.Data)
}
