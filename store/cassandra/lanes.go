package cassandra

import (
	"context"
	"math/rand/v2"
	"time"
)

const (
	// A lane closes at laneCapacity hints, and opens again below half of that. It is counted at random,
	// countsPerFill times while it fills, so the chance that it reaches twice its capacity is e^-16.
	laneCapacity  = 500_000
	countsPerFill = 16
	countTimeout  = time.Minute

	// A class has an open lane for each server, within these limits.
	minOpenLanes = 4
	maxOpenLanes = 64

	laneTurn     = 50 * time.Millisecond // in one lane, so that concurrent hints share a request
	laneListLife = 2 * time.Second
)

// A class is one sorted index of hints.
type class struct{ cluster, name string }

// A lane is one partition of a class.
type lane struct {
	class
	number int
}

const inLane = ` WHERE cluster = ? AND class = ? AND lane = ?`

func (l lane) args(more ...any) []any { return append([]any{l.cluster, l.name, l.number}, more...) }

func (c class) table(db *database) string {
	if c.name == readyClass {
		return db.prefix + "ready"
	}
	return db.prefix + "index"
}

// lanes divides each class into as many partitions as its size needs. A lane is registered before its
// first hint and hints never move, so a reader of all registered lanes misses none.
type lanes struct {
	db       *database
	capacity int
	offset   int64 // sets this process's turns apart from those of others
	open     cache[class, openLanes]
	toCount  chan lane
	stop     func()
}

type openLanes struct {
	numbers []int
	read    time.Time
}

func newLanes(db *database) *lanes {
	l := &lanes{db: db, capacity: laneCapacity, offset: rand.Int64N(maxOpenLanes), toCount: make(chan lane, maxOpenLanes)}
	l.stop = background(l.run)
	return l
}

// list returns the lanes of some classes, and whether each is closed.
func (l *lanes) list(ctx context.Context, cluster string, classes ...string) (map[lane]bool, error) {
	it := l.db.session.Query(`SELECT class, lane, closed FROM `+l.db.prefix+`lanes WHERE cluster = ? AND class IN ?`, cluster, classes).IterContext(ctx)
	all, one, closed := map[lane]bool{}, lane{class: class{cluster: cluster}}, false
	for it.Scan(&one.name, &one.number, &closed) {
		all[one] = closed
	}
	return all, unknown(it.Close())
}

// choose returns the lane for a new hint.
func (l *lanes) choose(ctx context.Context, c class) (_ int, err error) {
	open, now := l.open.get(c), time.Now()
	if now.Sub(open.read) > laneListLife {
		if open.numbers, err = l.replenish(ctx, c); err != nil {
			return 0, err
		}
		l.open.put(c, openLanes{open.numbers, now})
	}
	turn := now.UnixNano()/int64(laneTurn) + l.offset
	return open.numbers[turn%int64(len(open.numbers))], nil
}

// replenish returns the first open lanes, and adds lanes if there are too few.
func (l *lanes) replenish(ctx context.Context, c class) (open []int, err error) {
	all, err := l.list(ctx, c.cluster, c.name)
	if err != nil {
		return nil, err
	}
	var added []plainWrite
	want := min(max(len(l.db.session.GetHosts()), minOpenLanes), maxOpenLanes)
	for n := 0; len(open) < want; n++ {
		closed, exists := all[lane{c, n}]
		if !exists {
			added = append(added, l.registration(lane{c, n}))
		}
		if !closed {
			open = append(open, n)
		}
	}
	return open, writePlain(ctx, l.db, added...)
}

func (l *lanes) registration(of lane) plainWrite {
	return plain(2, `INSERT INTO `+l.db.prefix+`lanes (cluster, class, lane) VALUES (?,?,?)`, of.args()...)
}

// changed notes that a hint was added or deleted. Sampling needs no state that a restart could lose.
func (l *lanes) changed(of lane) {
	if rand.IntN(l.capacity) >= countsPerFill {
		return
	}
	select {
	case l.toCount <- of:
	default: // a later sample replaces this one
	}
}

func (l *lanes) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case one := <-l.toCount:
			_ = l.count(ctx, one) // the next sample tries again
		}
	}
}

// count closes or opens a lane by its size. It reads pages, since one count(*) could time out.
func (l *lanes) count(ctx context.Context, of lane) error {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	it := l.db.session.Query(`SELECT due FROM `+of.table(l.db)+inLane+` LIMIT ?`, of.args(l.capacity)...).IterContext(ctx)
	size := 0
	for it.Scan(nil) {
		size++
	}
	full := size == l.capacity
	err := it.Close()
	if err != nil || !full && size >= l.capacity/2 {
		return err
	}
	defer l.open.put(of.class, openLanes{})
	return writePlain(ctx, l.db, plain(2, `INSERT INTO `+l.db.prefix+`lanes (cluster, class, lane, closed) VALUES (?,?,?,?)`, of.args(full)...))
}
