package hint

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	// laneCapacity is the number of hints that a lane takes in its life. It also bounds its tombstones.
	LaneCapacity = 500_000

	// A generation has a lane for each server, within these limits.
	minOpenLanes = 4
	maxOpenLanes = 64

	laneTurn = 50 * time.Millisecond // in one lane, so that concurrent hints share a request
	viewLife = time.Second
	// laneLease is how long a view allows writes to its open lanes. The collector waits longer before it
	// drains a lane.
	LaneLease = 2 * time.Second

	// fixedStamp plus a stage is the timestamp with which a fixed lane is closed. It stores the stage.
	FixedStamp = 1 << 62
)

// A Class is one sorted index of hints.
type Class struct{ Cluster, Name string }

// A Lane is one partition of a class.
type Lane struct {
	Class
	Number int
}

// InLane selects the rows of one lane.
const InLane = ` WHERE cluster = ? AND class = ? AND lane = ?`

// Args returns the values for [InLane], followed by more.
func (l Lane) Args(more ...any) []any { return append([]any{l.Cluster, l.Name, l.Number}, more...) }

// Fixed reports whether the lane belongs to no generation; see [FirstLane].
func (l Lane) Fixed() bool { return l.Number < FirstLane }

// Table returns the table of the class's lanes. The ready class changes fastest, so it has a table
// that is flushed more often.
func (c Class) Table(db *cql.DB) string {
	if c.Name == ReadyClass {
		return db.Prefix + "ready"
	}
	return db.Prefix + "index"
}

// Partition returns the partition whose header is the class's directory.
func (c Class) Partition(db *cql.DB) cql.Partition {
	return cql.Partition{DB: db, Kind: "lanes", Ring: driver.TypeID{Cluster: c.Cluster}, ID: c.Name}
}

// A View is the lanes of a class at some time. It is shared, and never changed.
type View struct {
	Class
	Directory
	fixed map[int]Stage
	read  time.Time // before the request
}

// age also counts the time that the machine was suspended, which only the wall clock shows.
func (v *View) age(now time.Time) time.Duration {
	return max(now.Sub(v.read), now.Round(0).Sub(v.read.Round(0)))
}

// A Source is a lane to read, and the due time at which its needed hints begin.
type Source struct {
	Lane
	Floor int64
}

// Sources returns the lanes with some numbers, each with its floor.
func (v *View) Sources(numbers []int) (all []Source) {
	for _, n := range numbers {
		s := Source{Lane: Lane{v.Class, n}}
		if !s.Fixed() {
			s.Floor = v.Floor
		}
		all = append(all, s)
	}
	return all
}

// Readable returns the lanes that together have every hint.
func (v *View) Readable() []Source {
	numbers := append(v.FixedAt(StageOpen), v.FixedAt(StageDraining)...)
	for _, g := range v.Generations {
		if g.Stage < StageRetired {
			numbers = append(numbers, g.Numbers()...)
		}
	}
	return v.Sources(numbers)
}

// FixedAt returns the numbers of the fixed lanes at a stage.
func (v *View) FixedAt(s Stage) (numbers []int) {
	for n, has := range v.fixed {
		if has == s {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// Lanes reads and changes the directories of the classes. It also lists each lane in troupe_lanes, from
// before its first hint until it is retired, as every release has done. Only the fixed lanes are read from there.
type Lanes struct {
	DB       *cql.DB
	Capacity int
	offset   int64 // sets this process's turns apart from those of others
	turns    cql.Turns
	views    cql.Cache[Class, *View]
	Usage    Usage
}

// NewLanes returns the lanes of a keyspace.
func NewLanes(db *cql.DB) *Lanes {
	return &Lanes{DB: db, Capacity: LaneCapacity, offset: rand.Int64N(maxOpenLanes)}
}

// List returns the lanes to read for some classes.
func (l *Lanes) List(ctx context.Context, cluster string, classes ...string) (all []Source, err error) {
	views, err := l.read(ctx, cluster, classes...)
	for _, v := range views {
		l.Usage.Touch(v.Class)
		all = append(all, v.Readable()...)
	}
	return all, err
}

func (l *Lanes) read(ctx context.Context, cluster string, classes ...string) (map[string]*View, error) {
	views := map[string]*View{}
	for _, name := range classes {
		views[name] = &View{Class: Class{cluster, name}, fixed: map[int]Stage{}, read: time.Now()}
	}
	fixed := make(chan error, 1)
	go func() { fixed <- l.readFixed(ctx, cluster, classes, views) }()
	err := l.readDirectories(ctx, cluster, classes, views)
	if err := cmp.Or(err, <-fixed); err != nil {
		return nil, err
	}
	for _, v := range views {
		l.views.Put(v.Class, v)
	}
	return views, nil
}

func (l *Lanes) readFixed(ctx context.Context, cluster string, classes []string, into map[string]*View) error {
	it := l.DB.Session.Query(`SELECT class, lane, WRITETIME(closed) FROM `+l.DB.Prefix+`lanes WHERE cluster = ? AND class IN ? AND lane < ?`,
		cluster, classes, FirstLane).IterContext(ctx)
	var name string
	var number int
	for stamp := int64(0); it.Scan(&name, &number, &stamp); {
		into[name].fixed[number] = Stage(max(stamp-FixedStamp, 0))
	}
	return cql.Unknown(it.Close())
}

func (l *Lanes) readDirectories(ctx context.Context, cluster string, classes []string, into map[string]*View) error {
	it := l.DB.Session.Query(`SELECT DISTINCT id, header FROM `+l.DB.Records+` WHERE kind = 'lanes' AND cluster = ? AND type = '' AND id IN ?`,
		cluster, classes).IterContext(ctx)
	var name string
	var damaged error
	for header := []byte(nil); damaged == nil && it.Scan(&name, &header); {
		damaged = cql.Decode(header, &into[name].Directory)
	}
	return cmp.Or(cql.Unknown(it.Close()), damaged)
}

// Refresh reads the current view of a class.
func (l *Lanes) Refresh(ctx context.Context, c Class) (*View, error) {
	views, err := l.read(ctx, c.Cluster, c.Name)
	return views[c.Name], err
}

// Recent returns a view that is at most viewLife old at a time.
func (l *Lanes) Recent(ctx context.Context, c Class, at time.Time) (*View, error) {
	if v := l.views.Get(c); v != nil && v.age(at) < viewLife {
		return v, nil
	}
	return l.Refresh(ctx, c)
}

// writable returns a recent view with an open generation.
func (l *Lanes) writable(ctx context.Context, c Class) (*View, error) {
	began := time.Now()
	release, err := l.turns.Take(ctx, c.Partition(l.DB)) // concurrent writers share one read, however slow
	if err != nil {
		return nil, err
	}
	defer release()
	v, err := l.Recent(ctx, c, began)
	if err != nil || len(v.Generations) > 0 {
		return v, err
	}
	if err := l.Advance(ctx, c, 0, StageFull); err != nil {
		return nil, err
	}
	return l.Refresh(ctx, c)
}

// choose returns the lane for a new hint.
func (l *Lanes) choose(v *View) int {
	g, turn := v.Open(), time.Now().UnixNano()/int64(laneTurn)+l.offset
	return g.First + int(turn%int64(g.Lanes))
}

// Change edits a directory in a transaction, and drops this process's view of it. edit may be called
// several times.
func (l *Lanes) Change(ctx context.Context, c Class, edit func(*Directory) error) (Directory, error) {
	v, err := cql.Update(ctx, c.Partition(l.DB), func(d *Directory) ([]cql.Statement, error) { return nil, edit(d) })
	l.views.Put(c, nil)
	return v.Header, err
}

// Advance moves a generation on to a stage. If that is the open one, it opens the next.
func (l *Lanes) Advance(ctx context.Context, c Class, first int, to Stage) error {
	d, err := l.Change(ctx, c, func(d *Directory) error {
		if d.Open().First == first {
			next := d.Successor(l.PerGeneration())
			d.Generations = append(d.Generations, next)
			d.Advance(first, to)
			return l.Register(ctx, c, next.Numbers())
		}
		d.Advance(first, to)
		return nil
	})
	if err != nil || to < StageRetired {
		return err
	}
	unused := d.unusedAround(first)
	return cql.WritePlain(ctx, l.DB, cql.Plain(2, `DELETE FROM `+l.DB.Prefix+`lanes WHERE cluster = ? AND class = ? AND lane >= ? AND lane < ?`,
		c.Cluster, c.Name, unused.first, unused.end))
}

// PerGeneration returns the number of lanes of a new generation.
func (l *Lanes) PerGeneration() int {
	return min(max(len(l.DB.Session.GetHosts()), minOpenLanes), maxOpenLanes)
}

// Register lists lanes in troupe_lanes.
func (l *Lanes) Register(ctx context.Context, c Class, numbers []int) error {
	var writes []cql.PlainWrite
	for _, n := range numbers {
		writes = append(writes, Lane{c, n}.Registration(l.DB))
	}
	return cql.WritePlain(ctx, l.DB, writes...)
}

// Registration returns the write that lists a lane in troupe_lanes.
func (l Lane) Registration(db *cql.DB) cql.PlainWrite {
	return cql.Plain(2, `INSERT INTO `+db.Prefix+`lanes (cluster, class, lane) VALUES (?,?,?)`, l.Args()...)
}

// AdvanceFixed moves fixed lanes on to a stage. Their rows stay, and record it.
func (l *Lanes) AdvanceFixed(ctx context.Context, c Class, numbers []int, to Stage) error {
	var writes []cql.PlainWrite
	for _, n := range numbers {
		writes = append(writes, cql.Plain(2, `INSERT INTO `+l.DB.Prefix+`lanes (cluster, class, lane, closed) VALUES (?,?,?,true) USING TIMESTAMP ?`,
			Lane{c, n}.Args(FixedStamp+int64(to))...))
	}
	defer l.views.Put(c, nil)
	return cql.WritePlain(ctx, l.DB, writes...)
}
