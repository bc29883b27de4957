package cassandra

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// feedBucketRows is the size of a partition of troupe_feed and troupe_positions. It is part of the stored
// format.
const feedBucketRows = 128

// feedHeaderLife is far below gc_grace_seconds. An append copies the events of a cached header before it
// learns that the header is stale, which would bring erased events back once their tombstones are gone.
const feedHeaderLife = time.Hour

func feedBucket(n int64) int64 { return (n - 1) / feedBucketRows }

const (
	inFeedBucket     = ` WHERE cluster = ? AND type = ? AND shard = ? AND bucket = ?`
	inPositionBucket = ` WHERE cluster = ? AND type = ? AND id = ? AND bucket = ?`
)

// A feedHeader holds a feed's last append. The next one first copies that to the buckets.
type feedHeader struct {
	Head     int64    `json:"head"`
	Events   []event  `json:"events,omitempty"`
	Largest  int      `json:"largest"` // bytes of an event
	Receipts receipts `json:"receipts"`
}

// copied returns the last position that is read from the buckets.
func (h *feedHeader) copied() int64 { return h.Head - int64(len(h.Events)) }

func (h *feedHeader) hasEventsBefore(t time.Time) bool {
	return len(h.Events) > 0 && h.Events[0].Time < t.UnixMicro()
}

// append adds events, and returns the writes that must precede its transaction. Copies have the lowest
// timestamp, so that a late one cannot undo a deletion.
func (h *feedHeader) append(p partition, groups []group, now time.Time) []cql.PlainWrite {
	before := h.Receipts.record(p, groups)
	for i, e := range h.Events {
		position := h.copied() + int64(i) + 1
		before = append(before, insertIntoFeed(p, position, e), insertPosition(p.db, p.Ring, e.Entity, e.Seq, position))
	}
	h.Events = nil
	for _, g := range groups {
		for _, e := range g.events {
			e.Time = cmp.Or(e.Time, now.UnixMicro()) // one that is published late has the time of its commit
			h.Head, h.Events, h.Largest = h.Head+1, append(h.Events, e), max(h.Largest, e.size())
		}
	}
	return before
}

func insertIntoFeed(feed partition, position int64, e event) cql.PlainWrite {
	return cql.Plain(4, `INSERT INTO `+feed.db.Prefix+`feed (cluster, type, shard, bucket, position, event) VALUES (?,?,?,?,?,?) USING TIMESTAMP 1`,
		feed.Ring.Cluster, feed.Ring.Type, feed.ID, feedBucket(position), position, cql.Encode(e))
}

func insertPosition(db *database, r driver.TypeID, entity string, seq, position int64) cql.PlainWrite {
	return cql.Plain(4, `INSERT INTO `+db.Prefix+`positions (cluster, type, id, bucket, seq, position) VALUES (?,?,?,?,?,?) USING TIMESTAMP 1`,
		r.Cluster, r.Type, entity, feedBucket(seq), seq, position)
}

// feeds gives the events of each shard dense positions, for projections.
type feeds struct {
	db      *database
	turns   cql.Turns
	appends appends[headUpdate]
	headers cql.Cache[partition, cql.Versioned[feedHeader]]
	skips   cql.Cache[feedPosition, int64]     // all events from a position to before this one are deleted
	times   cql.Cache[feedPosition, time.Time] // of the first event from a position on

	headerLife time.Duration
}

type feedPosition struct {
	feed     partition
	position int64
}

func (f *feeds) partition(r driver.TypeID, shard string) partition {
	return f.db.partition("feed", r, shard)
}

// append adds the groups that a feed has not had. It returns a position at or after all their events, and
// after those of completed appends.
func (f *feeds) append(ctx context.Context, p partition, groups []group) (head int64, err error) {
	if len(groups) == 0 {
		return heads{f.db, p.Ring}.read(ctx, p.ID)
	}
	updateHead, err := f.appends.do(ctx, p, groups, func(groups []group) (headUpdate, error) { return f.write(ctx, p, groups) })
	if err != nil {
		return 0, err
	}
	return updateHead()
}

// A headUpdate stores a feed's new head in troupe_heads, once, and returns it. The next append need not wait for that.
type headUpdate func() (head int64, err error)

func (f *feeds) write(ctx context.Context, p partition, groups []group) (_ headUpdate, err error) {
	var head int64
	for _, run := range cql.Chunks(groups, appendGroups, appendBytes, group.size) {
		head, err = f.update(ctx, p, func(h *feedHeader) ([]group, bool, error) {
			missing, err := h.Receipts.missing(ctx, p, run)
			return missing, len(missing) > 0, err
		})
		if err != nil {
			return nil, err
		}
	}
	return sync.OnceValues(func() (int64, error) { return head, heads{f.db, p.Ring}.raise(ctx, p.ID, head) }), nil
}

// flush moves the events up to a position to the buckets.
func (f *feeds) flush(ctx context.Context, p partition, position int64) error {
	if cached := f.headers.Get(p); cached.Header.copied() >= position {
		return nil
	}
	_, err := f.update(ctx, p, func(h *feedHeader) ([]group, bool, error) { return nil, h.copied() < position, nil })
	return err
}

// update appends what decide returns, if that is needed, and returns the head. Only an applied transaction
// confirms a cached header.
func (f *feeds) update(ctx context.Context, p partition, decide func(*feedHeader) (_ []group, needed bool, _ error)) (int64, error) {
	release, err := f.turns.Take(ctx, p.Partition)
	if err != nil {
		return 0, err
	}
	defer release()
	oldest := time.Now().Add(-f.headerLife)
	for v := f.headers.Get(p); ; v = (cql.Versioned[feedHeader]{}) {
		if v.Version == 0 || v.Header.hasEventsBefore(oldest) {
			if v, err = f.current(ctx, p); err != nil {
				return 0, err
			}
		}
		groups, needed, err := decide(&v.Header)
		if err != nil {
			return 0, err
		}
		if !needed { // a receipt may be newer than the header
			v, err = f.current(ctx, p)
			return v.Header.Head, err
		}
		if err := cql.WritePlain(ctx, f.db.DB, v.Header.append(p, groups, time.Now())...); err != nil {
			return 0, err
		}
		applied, err := p.Swap(ctx, v.Version, v.Header, nil)
		if applied {
			f.remember(p, cql.Versioned[feedHeader]{Version: v.Version + 1, Header: v.Header})
		}
		if applied || err != nil {
			return v.Header.Head, err
		}
	}
}

func (f *feeds) current(ctx context.Context, p partition) (v cql.Versioned[feedHeader], err error) {
	v.Version, err = p.Read(ctx, &v.Header)
	if err == nil {
		f.remember(p, v)
	}
	return v, err
}

func (f *feeds) remember(p partition, v cql.Versioned[feedHeader]) {
	f.headers.PutWeighted(p, v, 1+cql.Sum(v.Header.Events, event.size)/512)
}

// read returns a page of the events at some positions. It remembers how many at the start were deleted, so
// that a call that has timed out there gets further the next time.
func (f *feeds) read(ctx context.Context, p partition, positions cql.Span, room cql.PageRoom) ([]driver.ShardEvent, error) {
	var h feedHeader
	if _, err := p.ReadAt(ctx, f.db.Quorum, &h); err != nil {
		return nil, err
	}
	page := feedPage{room: room}
	gap := feedPosition{p, positions.First}
	at, last := max(gap.position, f.skips.Get(gap)), min(positions.Last, h.Head)
	for at <= min(last, h.copied()) && page.room.Left() {
		end, had := min(last, h.copied(), (feedBucket(at)+1)*feedBucketRows), len(page.events)
		if err := f.readBucket(ctx, p, cql.Span{First: at, Last: end}, h.Largest, &page); err != nil {
			return nil, err
		}
		if len(page.events) == had {
			f.skips.Put(gap, end+1)
		} else {
			gap.position = end + 1
		}
		at = max(end+1, f.skips.Get(gap))
	}
	for ; at <= last && page.room.Left(); at++ {
		page.add(at, h.Events[at-h.copied()-1])
	}
	return page.events, nil
}

func (f *feeds) readBucket(ctx context.Context, p partition, positions cql.Span, largest int, page *feedPage) error {
	it := f.db.Session.Query(`SELECT position, event FROM `+f.db.Prefix+`feed`+inFeedBucket+` AND position >= ? AND position <= ? LIMIT ?`,
		p.Ring.Cluster, p.Ring.Type, p.ID, feedBucket(positions.First), positions.First, positions.Last, min(page.room.Items, feedBucketRows)).
		PageSize(cql.PageSize(largest)).Prefetch(0).IterContext(ctx)
	var position int64
	for text := []byte(nil); page.room.Left() && it.Scan(&position, &text); {
		var e event
		if err := cql.Decode(text, &e); err != nil {
			return err
		}
		page.add(position, e)
	}
	return cql.Unknown(it.Close())
}

// lag returns the age of the oldest event after the offsets. Each call reads a few feeds and remembers the
// others, so with many lagging feeds it takes several calls to find the oldest.
func (f *feeds) lag(ctx context.Context, r driver.TypeID, offsets []driver.Offset) (lag time.Duration, err error) {
	const reads = 32
	var unread []feedPosition
	for _, o := range offsets {
		next := feedPosition{f.partition(r, o.Shard), o.Position + 1}
		if at := f.times.Get(next); !at.IsZero() {
			lag = max(lag, time.Since(at))
		} else if max(next.position, f.skips.Get(next)) <= o.Head {
			unread = append(unread, next)
		}
	}
	ages, err := cql.MapAll(cql.Sample(unread, reads), func(next feedPosition) (time.Duration, error) {
		last := max(next.position, f.skips.Get(next)) + feedBucketRows
		page, err := f.read(ctx, next.feed, cql.Span{First: next.position, Last: last}, cql.PageRoom{Items: 1, Bytes: 1})
		if len(page) == 0 {
			return 0, err
		}
		f.times.Put(next, page[0].Time)
		return time.Since(page[0].Time), nil
	})
	for _, age := range ages {
		lag = max(lag, age)
	}
	return lag, err
}

type feedPage struct {
	events []driver.ShardEvent
	room   cql.PageRoom
}

func (p *feedPage) add(position int64, e event) {
	record := driver.Record{Seq: e.Seq, Name: e.Name, Data: e.Data, Checksum: e.Checksum}
	p.events = append(p.events, driver.ShardEvent{Record: record, Entity: e.Entity, Position: position, Time: time.UnixMicro(e.Time)})
	p.room.Use(len(e.Data))
}
