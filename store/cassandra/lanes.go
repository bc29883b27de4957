package cassandra

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

const (
	// laneCapacity is the number of hints that a lane takes in its life. It also bounds its tombstones.
	laneCapacity = 500_000

	// A generation has a lane for each server, within these limits.
	minOpenLanes = 4
	maxOpenLanes = 64

	laneTurn = 50 * time.Millisecond // in one lane, so that concurrent hints share a request
	viewLife = time.Second
	// laneLease is how long a view allows writes to its open lanes. The collector waits longer before it
	// drains a lane.
	laneLease = 2 * time.Second

	// fixedStamp plus a stage is the timestamp with which a fixed lane is closed. It stores the stage.
	fixedStamp = 1 << 62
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

func (l lane) fixed() bool { return l.number < firstLane }

func (c class) table(db *database) string {
	if c.name == readyClass {
		return db.prefix + "ready"
	}
	return db.prefix + "index"
}

func (c class) partition(db *database) partition {
	return partition{db, "lanes", driver.TypeID{Cluster: c.cluster}, c.name}
}

// A laneView is the lanes of a class at some time. It is shared, and never changed.
type laneView struct {
	class
	directory
	fixed map[int]stage
	read  time.Time // before the request
}

// age also counts the time that the machine was suspended, which only the wall clock shows.
func (v *laneView) age(now time.Time) time.Duration {
	return max(now.Sub(v.read), now.Round(0).Sub(v.read.Round(0)))
}

// A laneSource is a lane to read, and the due time at which its needed hints begin.
type laneSource struct {
	lane
	floor int64
}

func (v *laneView) sources(numbers []int) (all []laneSource) {
	for _, n := range numbers {
		s := laneSource{lane: lane{v.class, n}}
		if !s.fixed() {
			s.floor = v.Floor
		}
		all = append(all, s)
	}
	return all
}

// readable returns the lanes that together have every hint.
func (v *laneView) readable() []laneSource {
	numbers := append(v.fixedAt(stageOpen), v.fixedAt(stageDraining)...)
	for _, g := range v.Generations {
		if g.Stage < stageRetired {
			numbers = append(numbers, g.numbers()...)
		}
	}
	return v.sources(numbers)
}

func (v *laneView) fixedAt(s stage) (numbers []int) {
	for n, has := range v.fixed {
		if has == s {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// lanes reads and changes the directories of the classes. It also lists each lane in troupe_lanes, from
// before its first hint until it is retired, as every release has done. Only the fixed lanes are read from there.
type lanes struct {
	db       *database
	capacity int
	offset   int64 // sets this process's turns apart from those of others
	turns    turns
	views    cache[class, *laneView]
	usage    usage
}

func newLanes(db *database) *lanes {
	return &lanes{db: db, capacity: laneCapacity, offset: rand.Int64N(maxOpenLanes)}
}

// list returns the lanes to read for some classes.
func (l *lanes) list(ctx context.Context, cluster string, classes ...string) (all []laneSource, err error) {
	views, err := l.read(ctx, cluster, classes...)
	for _, v := range views {
		l.usage.touch(v.class)
		all = append(all, v.readable()...)
	}
	return all, err
}

func (l *lanes) read(ctx context.Context, cluster string, classes ...string) (map[string]*laneView, error) {
	views := map[string]*laneView{}
	for _, name := range classes {
		views[name] = &laneView{class: class{cluster, name}, fixed: map[int]stage{}, read: time.Now()}
	}
	fixed := make(chan error, 1)
	go func() { fixed <- l.readFixed(ctx, cluster, classes, views) }()
	err := l.readDirectories(ctx, cluster, classes, views)
	if err := cmp.Or(err, <-fixed); err != nil {
		return nil, err
	}
	for _, v := range views {
		l.views.put(v.class, v)
	}
	return views, nil
}

func (l *lanes) readFixed(ctx context.Context, cluster string, classes []string, into map[string]*laneView) error {
	it := l.db.session.Query(`SELECT class, lane, WRITETIME(closed) FROM `+l.db.prefix+`lanes WHERE cluster = ? AND class IN ? AND lane < ?`,
		cluster, classes, firstLane).IterContext(ctx)
	var name string
	var number int
	for stamp := int64(0); it.Scan(&name, &number, &stamp); {
		into[name].fixed[number] = stage(max(stamp-fixedStamp, 0))
	}
	return unknown(it.Close())
}

func (l *lanes) readDirectories(ctx context.Context, cluster string, classes []string, into map[string]*laneView) error {
	it := l.db.session.Query(`SELECT DISTINCT id, header FROM `+l.db.records+` WHERE kind = 'lanes' AND cluster = ? AND type = '' AND id IN ?`,
		cluster, classes).IterContext(ctx)
	var name string
	var damaged error
	for header := []byte(nil); damaged == nil && it.Scan(&name, &header); {
		damaged = decode(header, &into[name].directory)
	}
	return cmp.Or(unknown(it.Close()), damaged)
}

func (l *lanes) refresh(ctx context.Context, c class) (*laneView, error) {
	views, err := l.read(ctx, c.cluster, c.name)
	return views[c.name], err
}

// recent returns a view that is at most viewLife old at a time.
func (l *lanes) recent(ctx context.Context, c class, at time.Time) (*laneView, error) {
	if v := l.views.get(c); v != nil && v.age(at) < viewLife {
		return v, nil
	}
	return l.refresh(ctx, c)
}

// writable returns a recent view with an open generation.
func (l *lanes) writable(ctx context.Context, c class) (*laneView, error) {
	began := time.Now()
	release, err := l.turns.take(ctx, c.partition(l.db)) // concurrent writers share one read, however slow
	if err != nil {
		return nil, err
	}
	defer release()
	v, err := l.recent(ctx, c, began)
	if err != nil || len(v.Generations) > 0 {
		return v, err
	}
	if err := l.advance(ctx, c, 0, stageFull); err != nil {
		return nil, err
	}
	return l.refresh(ctx, c)
}

// choose returns the lane for a new hint.
func (l *lanes) choose(v *laneView) int {
	g, turn := v.open(), time.Now().UnixNano()/int64(laneTurn)+l.offset
	return g.First + int(turn%int64(g.Lanes))
}

// change edits a directory.
func (l *lanes) change(ctx context.Context, c class, edit func(*directory) error) (directory, error) {
	v, err := update(ctx, c.partition(l.db), func(d *directory) ([]statement, error) { return nil, edit(d) })
	l.views.put(c, nil)
	return v.header, err
}

// advance moves a generation on to a stage. If that is the open one, it opens the next.
func (l *lanes) advance(ctx context.Context, c class, first int, to stage) error {
	d, err := l.change(ctx, c, func(d *directory) error {
		if d.open().First == first {
			next := d.successor(l.perGeneration())
			d.Generations = append(d.Generations, next)
			d.advance(first, to)
			return l.register(ctx, c, next.numbers())
		}
		d.advance(first, to)
		return nil
	})
	if err != nil || to < stageRetired {
		return err
	}
	unused := d.unusedAround(first)
	return writePlain(ctx, l.db, plain(2, `DELETE FROM `+l.db.prefix+`lanes WHERE cluster = ? AND class = ? AND lane >= ? AND lane < ?`,
		c.cluster, c.name, unused.first, unused.end))
}

func (l *lanes) perGeneration() int {
	return min(max(len(l.db.session.GetHosts()), minOpenLanes), maxOpenLanes)
}

func (l *lanes) register(ctx context.Context, c class, numbers []int) error {
	var writes []plainWrite
	for _, n := range numbers {
		writes = append(writes, lane{c, n}.registration(l.db))
	}
	return writePlain(ctx, l.db, writes...)
}

func (l lane) registration(db *database) plainWrite {
	return plain(2, `INSERT INTO `+db.prefix+`lanes (cluster, class, lane) VALUES (?,?,?)`, l.args()...)
}

// advanceFixed moves fixed lanes on to a stage. Their rows stay, and record it.
func (l *lanes) advanceFixed(ctx context.Context, c class, numbers []int, to stage) error {
	var writes []plainWrite
	for _, n := range numbers {
		writes = append(writes, plain(2, `INSERT INTO `+l.db.prefix+`lanes (cluster, class, lane, closed) VALUES (?,?,?,true) USING TIMESTAMP ?`,
			lane{c, n}.args(fixedStamp+int64(to))...))
	}
	defer l.views.put(c, nil)
	return writePlain(ctx, l.db, writes...)
}
