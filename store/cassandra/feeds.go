package cassandra

import (
	"cmp"
	"context"
	"sync"
	"time"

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
func (h *feedHeader) append(p partition, groups []group, now time.Time) []plainWrite {
	before := h.Receipts.record(p, groups)
	for i, e := range h.Events {
		position := h.copied() + int64(i) + 1
		before = append(before, insertIntoFeed(p, position, e), insertPosition(p.db, p.ring, e.Entity, e.Seq, position))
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

func insertIntoFeed(feed partition, position int64, e event) plainWrite {
	return plain(4, `INSERT INTO `+feed.db.prefix+`feed (cluster, type, shard, bucket, position, event) VALUES (?,?,?,?,?,?) USING TIMESTAMP 1`,
		feed.ring.Cluster, feed.ring.Type, feed.id, feedBucket(position), position, encode(e))
}

func insertPosition(db *database, r driver.TypeID, entity string, seq, position int64) plainWrite {
	return plain(4, `INSERT INTO `+db.prefix+`positions (cluster, type, id, bucket, seq, position) VALUES (?,?,?,?,?,?) USING TIMESTAMP 1`,
		r.Cluster, r.Type, entity, feedBucket(seq), seq, position)
}

// feeds gives the events of each shard dense positions, for projections.
type feeds struct {
	db      *database
	turns   turns
	appends appends[headUpdate]
	headers cache[partition, versioned[feedHeader]]
	skips   cache[feedPosition, int64]     // all events from a position to before this one are deleted
	times   cache[feedPosition, time.Time] // of the first event from a position on

	headerLife time.Duration
}

type feedPosition struct {
	feed     partition
	position int64
}

func (f *feeds) partition(r driver.TypeID, shard string) partition {
	return partition{f.db, "feed", r, shard}
}

// append adds the groups that a feed has not had. It returns a position at or after all their events, and
// after those of completed appends.
func (f *feeds) append(ctx context.Context, p partition, groups []group) (head int64, err error) {
	if len(groups) == 0 {
		return heads{f.db, p.ring}.read(ctx, p.id)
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
	for _, run := range chunks(groups, appendGroups, appendBytes, group.size) {
		head, err = f.update(ctx, p, func(h *feedHeader) ([]group, bool, error) {
			missing, err := h.Receipts.missing(ctx, p, run)
			return missing, len(missing) > 0, err
		})
		if err != nil {
			return nil, err
		}
	}
	return sync.OnceValues(func() (int64, error) { return head, heads{f.db, p.ring}.raise(ctx, p.id, head) }), nil
}

// flush moves the events up to a position to the buckets.
func (f *feeds) flush(ctx context.Context, p partition, position int64) error {
	if cached := f.headers.get(p); cached.header.copied() >= position {
		return nil
	}
	_, err := f.update(ctx, p, func(h *feedHeader) ([]group, bool, error) { return nil, h.copied() < position, nil })
	return err
}

// update appends what decide returns, if that is needed, and returns the head. Only an applied transaction
// confirms a cached header.
func (f *feeds) update(ctx context.Context, p partition, decide func(*feedHeader) (_ []group, needed bool, _ error)) (int64, error) {
	release, err := f.turns.take(ctx, p)
	if err != nil {
		return 0, err
	}
	defer release()
	oldest := time.Now().Add(-f.headerLife)
	for v := f.headers.get(p); ; v = (versioned[feedHeader]{}) {
		if v.version == 0 || v.header.hasEventsBefore(oldest) {
			if v, err = f.current(ctx, p); err != nil {
				return 0, err
			}
		}
		groups, needed, err := decide(&v.header)
		if err != nil {
			return 0, err
		}
		if !needed { // a receipt may be newer than the header
			v, err = f.current(ctx, p)
			return v.header.Head, err
		}
		if err := writePlain(ctx, f.db, v.header.append(p, groups, time.Now())...); err != nil {
			return 0, err
		}
		applied, err := p.swap(ctx, v.version, v.header, nil)
		if applied {
			f.remember(p, versioned[feedHeader]{v.version + 1, v.header})
		}
		if applied || err != nil {
			return v.header.Head, err
		}
	}
}

func (f *feeds) current(ctx context.Context, p partition) (v versioned[feedHeader], err error) {
	v.version, err = p.read(ctx, &v.header)
	if err == nil {
		f.remember(p, v)
	}
	return v, err
}

func (f *feeds) remember(p partition, v versioned[feedHeader]) {
	f.headers.putWeighted(p, v, 1+sum(v.header.Events, event.size)/512)
}

// read returns a page of the events at some positions. It remembers how many at the start were deleted, so
// that a call that has timed out there gets further the next time.
func (f *feeds) read(ctx context.Context, p partition, positions span, room pageRoom) ([]driver.ShardEvent, error) {
	var h feedHeader
	if _, err := p.readAt(ctx, f.db.quorum, &h); err != nil {
		return nil, err
	}
	page := feedPage{room: room}
	gap := feedPosition{p, positions.First}
	at, last := max(gap.position, f.skips.get(gap)), min(positions.Last, h.Head)
	for at <= min(last, h.copied()) && page.room.left() {
		end, had := min(last, h.copied(), (feedBucket(at)+1)*feedBucketRows), len(page.events)
		if err := f.readBucket(ctx, p, span{at, end}, h.Largest, &page); err != nil {
			return nil, err
		}
		if len(page.events) == had {
			f.skips.put(gap, end+1)
		} else {
			gap.position = end + 1
		}
		at = max(end+1, f.skips.get(gap))
	}
	for ; at <= last && page.room.left(); at++ {
		page.add(at, h.Events[at-h.copied()-1])
	}
	return page.events, nil
}

func (f *feeds) readBucket(ctx context.Context, p partition, positions span, largest int, page *feedPage) error {
	it := f.db.session.Query(`SELECT position, event FROM `+f.db.prefix+`feed`+inFeedBucket+` AND position >= ? AND position <= ? LIMIT ?`,
		p.ring.Cluster, p.ring.Type, p.id, feedBucket(positions.First), positions.First, positions.Last, min(page.room.items, feedBucketRows)).
		PageSize(pageSize(largest)).Prefetch(0).IterContext(ctx)
	var position int64
	for text := []byte(nil); page.room.left() && it.Scan(&position, &text); {
		var e event
		if err := decode(text, &e); err != nil {
			return err
		}
		page.add(position, e)
	}
	return unknown(it.Close())
}

// lag returns the age of the oldest event after the offsets. Each call reads a few feeds and remembers the
// others, so with many lagging feeds it takes several calls to find the oldest.
func (f *feeds) lag(ctx context.Context, r driver.TypeID, offsets []driver.Offset) (lag time.Duration, err error) {
	const reads = 32
	var unread []feedPosition
	for _, o := range offsets {
		next := feedPosition{f.partition(r, o.Shard), o.Position + 1}
		if at := f.times.get(next); !at.IsZero() {
			lag = max(lag, time.Since(at))
		} else if max(next.position, f.skips.get(next)) <= o.Head {
			unread = append(unread, next)
		}
	}
	ages, err := mapAll(sample(unread, reads), func(next feedPosition) (time.Duration, error) {
		last := max(next.position, f.skips.get(next)) + feedBucketRows
		page, err := f.read(ctx, next.feed, span{next.position, last}, pageRoom{1, 1})
		if len(page) == 0 {
			return 0, err
		}
		f.times.put(next, page[0].Time)
		return time.Since(page[0].Time), nil
	})
	for _, age := range ages {
		lag = max(lag, age)
	}
	return lag, err
}

type feedPage struct {
	events []driver.ShardEvent
	room   pageRoom
}

func (p *feedPage) add(position int64, e event) {
	record := driver.Record{Seq: e.Seq, Name: e.Name, Data: e.Data, Checksum: e.Checksum}
	p.events = append(p.events, driver.ShardEvent{Record: record, Entity: e.Entity, Position: position, Time: time.UnixMicro(e.Time)})
	p.room.use(len(e.Data))
}
