//go:build full || acceptance

package overload

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/troupetest"
)

type Diary struct {
	Entries int
	Text    []byte
	Mood    int
}

// entries is a number of events, each of which makes the state grow by some bytes.
type entries struct{ N, Bytes int }

// A diaryCode is one version of an event-sourced type.
type diaryCode struct {
	*entity.Type[Diary]
	write   entity.Op[Diary, entries, none]
	burn    entity.Op[Diary, none, none]
	dictate entity.Op[Diary, string, none] // a transaction that writes an entry in this diary and in another
	count   entity.ViewOp[Diary, none, int]
	applied atomic.Int64
}

func newDiaryCode(options ...entity.Option) *diaryCode {
	d := new(diaryCode)
	d.Type = entity.EventSourced("diary", func(s *Diary, e any) {
		d.applied.Add(1)
		s.Entries, s.Mood, s.Text = s.Entries+1, 1, append(s.Text, make([]byte, e.(int))...)
	}, append(options, entity.Event[int]("written"))...)
	d.write = entity.Method(d.Type, "write", func(_ *Diary, c entity.Ctx, e entries) (none, error) {
		for range e.N {
			c.Emit(e.Bytes)
		}
		return none{}, nil
	})
	d.burn = entity.Method(d.Type, "burn", func(_ *Diary, c entity.Ctx, _ none) (none, error) { c.Delete(); return none{}, nil })
	d.dictate = entity.Transaction(d.Type, "dictate", func(_ *Diary, c entity.Ctx, other string) (none, error) {
		c.Emit(0)
		return d.write(c, d.On(c), other, entries{N: 1})
	})
	d.count = entity.View(d.Type, "count", func(s *Diary, _ none) (int, error) { return s.Entries, nil })
	return d
}

// diaries is a cluster whose nodes get the current code and version when they start.
type diaries struct {
	*troupetest.Cluster[diaryNode]
	t       *testing.T
	code    *diaryCode
	version string
}

type diaryNode struct {
	*diaryCode
	client *entity.Client[Diary]
}

func startDiaries(t *testing.T, nodes int, db store.Store, options ...entity.Option) *diaries {
	d := &diaries{t: t, code: newDiaryCode(options...), version: "1"}
	d.Cluster = troupetest.New(t, nodes, func(n *troupe.Node) (diaryNode, error) {
		client, err := d.code.Join(n, entity.Sharding{Shards: 10})
		return diaryNode{d.code, client}, err
	}, func(_ int, c *troupe.Config) {
		c.Store, c.AppVersion, c.Log, c.Roundtrip = db, d.version, slog.New(slog.DiscardHandler), false
	})
	return d
}

func (d *diaries) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *diaries) write(id string, e entries) error {
	return errOf(d.App(0).write(d.t.Context(), d.App(0).client, id, e))
}

func (d *diaries) read(id string, want int, within time.Duration) error {
	ctx, cancel := context.WithTimeout(d.t.Context(), within)
	defer cancel()
	got, err := d.App(0).count(ctx, d.App(0).client, id, none{})
	if err == nil && got != want {
		return fmt.Errorf("%s has %d entries; want %d", id, got, want)
	}
	return err
}

// wantReplay restarts the first node, and checks how many events the next read applies.
func (d *diaries) wantReplay(total, replayed int) {
	d.t.Helper()
	d.must(d.Leave(0))
	d.must(d.Restart(0))
	d.code.applied.Store(0)
	d.must(d.read("ann", total, time.Minute))
	if got := int(d.code.applied.Load()); got != replayed {
		d.t.Errorf("a load has replayed %d events; want %d", got, replayed)
	}
}

// A pagedStore takes 25 ms for each page of events on one of four connections, and can refuse or delay snapshots.
type pagedStore struct {
	*store.Memory
	connections chan struct{}
	page        int
	refusal     atomic.Pointer[error]
	slowBy      atomic.Int64 // the time that a snapshot takes
	saving      atomic.Bool  // a snapshot is being written
	overtaken   atomic.Bool  // events have arrived meanwhile
}

func newPagedStore(page int) *pagedStore {
	return &pagedStore{Memory: store.NewMemory(), connections: make(chan struct{}, 4), page: page}
}

func (s *pagedStore) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	s.connections <- struct{}{}
	defer func() { <-s.connections }()
	for i := range queries {
		queries[i].Limit, queries[i].LongPage = max(queries[i].Limit*s.page/driver.MaxPage, 1), 0
	}
	found, err := s.Memory.Load(ctx, r, queries)
	for _, h := range found {
		time.Sleep(25 * ms * time.Duration(len(h.Events)) / time.Duration(s.page))
	}
	return found, err
}

func (s *pagedStore) Commit(ctx context.Context, b driver.Batch) error {
	for _, w := range b.Writes {
		if err := s.refusal.Load(); err != nil && w.Snapshot != nil {
			return *err
		}
		if len(w.Events) > 0 && s.saving.Load() {
			s.overtaken.Store(true)
		}
		if w.Snapshot != nil {
			s.saving.Store(true)
			time.Sleep(time.Duration(s.slowBy.Load()))
			s.saving.Store(false)
		}
	}
	return s.Memory.Commit(ctx, b)
}

func TestShortLoadsPassLongHistories(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		page := tier.Size(100, driver.MaxPage)
		d := startDiaries(t, 1, newPagedStore(page))
		each(t, 400, 10, func(i int) error { return d.write(nth(i%100), entries{N: 10 * page}) })
		d.must(d.write("ann", entries{N: 2 * page}))
		d.code = newDiaryCode(entity.StateName("v2"))
		d.must(d.Restart(0))
		each(t, 200, 200, func(i int) error {
			if i < 100 {
				return d.read(nth(i), 40*page, 5*time.Minute)
			}
			time.Sleep(time.Duration(i-99) * 100 * ms)
			if why := fmt.Sprint(d.Node(0).Why()); i == 199 && !strings.Contains(why, "wait to replay long histories") {
				return fmt.Errorf("/why says %s", why)
			}
			if i == 100 {
				return d.read("ann", 2*page, sec)
			}
			return d.read(nth(i), 0, 300*ms)
		})
	})
}

func TestALongReplayEndsWithASnapshot(t *testing.T) {
	for _, refusal := range []error{store.ErrBadArgument, store.ErrUnknown} {
		synctest.Test(t, func(t *testing.T) {
			db := newPagedStore(driver.MaxPage)
			d := startDiaries(t, 1, db)
			old := d.code
			d.must(d.write("ann", entries{N: 5000}))
			d.code = newDiaryCode(entity.StateName("v2"), entity.KeepEvents(10))
			db.refusal.Store(&refusal)
			d.wantReplay(5000, 5000)
			db.refusal.Store(nil)
			d.wantReplay(5000, 5000)
			d.wantReplay(5000, 0)
			d.code = old // the reads have deleted no event
			d.wantReplay(5000, 5000)
			d.wantReplay(5000, 0)
		})
	}
}

func TestReadsPassASlowSnapshotAndWritesFollowIt(t *testing.T) {
	dictate := func(from, to string) func(*diaries) error {
		return func(d *diaries) error { return errOf(d.App(0).dictate(d.t.Context(), d.App(0).client, from, to)) }
	}
	for name, write := range map[string]func(*diaries) error{
		"command":     func(d *diaries) error { return d.write("ann", entries{N: 1}) },
		"initiator":   dictate("ann", "bob"),
		"participant": dictate("bob", "ann"),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := newPagedStore(driver.MaxPage)
				d := startDiaries(t, 1, db)
				d.must(d.write("ann", entries{N: 2000}))
				d.code = newDiaryCode(entity.StateName("v2"))
				d.must(d.Restart(0))
				db.slowBy.Store(int64(3 * sec))
				d.must(d.read("ann", 2000, sec))
				d.must(write(d))
				if db.overtaken.Load() {
					t.Error("the entity had two writes in flight")
				}
				d.wantReplay(2001, 1)
			})
		})
	}
}

func TestALeavingNodeStoresTheWriteBehindASlowSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := newPagedStore(driver.MaxPage)
		d := startDiaries(t, 1, db)
		d.must(d.write("ann", entries{N: 2000}))
		d.code = newDiaryCode(entity.StateName("v2"))
		d.must(d.Restart(0))
		db.slowBy.Store(int64(3 * sec))
		written := make(chan error, 1)
		go func() { written <- d.write("ann", entries{N: 1}) }()
		time.Sleep(3 * sec / 2)
		if why := fmt.Sprint(d.Node(0).Why()); !strings.Contains(why, `the commit of diary "ann"`) {
			t.Errorf("/why says %s", why)
		}
		d.must(d.Leave(0))
		d.must(<-written)
		d.must(d.Restart(0))
		d.must(d.read("ann", 2001, time.Minute))
	})
}

func TestOnlyTheLatestDeploymentReplacesAnotherVersionsSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		d := startDiaries(t, 2, db, entity.StateName("v2"))
		latest := d.code
		each(t, 20, 1, func(i int) error { return d.write(nth(i), entries{N: 1000}) })
		d.code, d.version = newDiaryCode(), "2"
		d.must(d.Leave(0))
		d.must(d.Restart(0))
		d.must(d.Leave(1))
		d.code, d.version = latest, "1" // a rollback begins
		d.must(d.Restart(1))
		each(t, 20, 1, func(i int) error { return d.read(nth(i), 1000, time.Minute) })
		if d.App(0).applied.Load() == 0 {
			t.Fatal("the outgoing version has loaded nothing")
		}
		for i := range 20 {
			found, err := db.Load(t.Context(), d.App(0).client.Feed().Ring(), []driver.Query{{Entity: nth(i), Limit: 1, Snapshot: true}})
			if err != nil || found[0].Snapshot.Name != "v2" {
				t.Errorf("the outgoing version has replaced the snapshot of %s: %v", nth(i), err)
			}
		}
	})
}

func TestAReadKeepsTheFieldsOfANewerSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		old := entity.EventSourced("diary", func(w *Wallet, _ any) { w.Cents++ }, entity.Event[int]("written"))
		count := entity.View(old, "count", func(w *Wallet, _ none) (int, error) { return w.Cents, nil })
		join := func(n *troupe.Node) (*entity.Client[Wallet], error) { return old.Join(n, entity.Sharding{Shards: 10}) }
		c := troupetest.New(t, 1, join, func(_ int, c *troupe.Config) { c.Store = db })
		time.Sleep(time.Minute) // only a build that has been recorded may be rolled back to
		if err := c.Leave(0); err != nil {
			t.Fatal(err)
		}
		d := startDiaries(t, 1, db)
		d.must(d.write("ann", entries{N: 2000}))
		d.must(d.Leave(0))
		d.must(c.Restart(0))
		d.must(errOf(count(t.Context(), c.App(0), "ann", none{})))
		d.must(c.Leave(0))
		d.must(d.Restart(0))
		d.wantReplay(2000, 0)
	})
}

// After a rollback, old code reads events that have a new field. The next upgrade must still count that field.
func TestAReadKeepsTheFieldsOfNewerEvents(t *testing.T) {
	type oldEntry struct{ Words int }
	type newEntry struct{ Words, Mood int }
	synctest.Test(t, func(t *testing.T) {
		older := entity.EventSourced("diary", func(*Diary, any) {}, entity.Event[oldEntry]("written"), entity.SnapshotEvery(1))
		newer := entity.EventSourced("diary", func(d *Diary, e any) { d.Mood += e.(newEntry).Mood }, entity.Event[newEntry]("written"))
		read := entity.Method(older, "read", func(*Diary, entity.Ctx, none) (int, error) { return 0, nil })
		write := entity.Method(newer, "write", func(d *Diary, c entity.Ctx, _ none) (int, error) { c.Emit(newEntry{1, 1}); return d.Mood, nil })
		db := store.NewMemory()
		deployAndCall := func(typ *entity.Type[Diary], op entity.Op[Diary, none, int]) int {
			join := func(n *troupe.Node) (*entity.Client[Diary], error) { return typ.Join(n) }
			c := troupetest.New(t, 1, join, func(_ int, c *troupe.Config) { c.Store = db })
			mood, err := op(t.Context(), c.App(0), "ann", none{})
			if err == nil {
				err = c.Leave(0)
			}
			if err != nil {
				t.Fatal(err)
			}
			return mood
		}
		deployAndCall(older, read)
		deployAndCall(newer, write)
		deployAndCall(older, read)
		if mood := deployAndCall(newer, write); mood != 2 {
			t.Errorf("the mood is %d; want 2", mood)
		}
	})
}

// largeSnapshots grows a state to 4 MB, and then beyond the limit.
func largeSnapshots(t *testing.T, db store.Store, options ...entity.Option) {
	d := startDiaries(t, 1, db, options...)
	for range 4 {
		d.must(d.write("ann", entries{5000, 200}))
	}
	d.must(d.write("ann", entries{N: 3}))
	d.wantReplay(20_003, 3)
	d.must(d.write("ann", entries{1000, 5000}))
	if why := fmt.Sprint(d.Node(0).Why()); !strings.Contains(why, "diary/ann gets no snapshot") {
		t.Errorf("/why says %s", why)
	}
	d.wantReplay(21_003, 1003)
	d.must(errOf(d.code.burn(t.Context(), d.App(0).client, "ann", none{})))
	d.must(d.write("ann", entries{1000, 2000}))
	d.wantReplay(1000, 0)
}

func TestSnapshotsWorkUpToEightMiB(t *testing.T) {
	t.Run("memory", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { largeSnapshots(t, store.NewMemory()) })
		synctest.Test(t, func(t *testing.T) { largeSnapshots(t, store.NewMemory(), entity.KeepEvents(10)) })
	})
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		db, err := sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(t.TempDir(), "db")})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { db.Close() })
		largeSnapshots(t, db)
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		db, err := postgres.Open(t.Context(), postgres.Config{URL: pgtest.New(t).URL()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { db.Close() })
		largeSnapshots(t, db, entity.KeepEvents(10))
	})
}

func TestARefusedLargeSnapshotFailsNoCommand(t *testing.T) {
	for _, refusal := range []error{store.ErrBadArgument, store.ErrUnknown} {
		synctest.Test(t, func(t *testing.T) {
			db := newPagedStore(driver.MaxPage)
			db.refusal.Store(&refusal)
			d := startDiaries(t, 1, db, entity.KeepEvents(10))
			each(t, 3, 3, func(int) error { return d.write("ann", entries{1000, 2000}) })
			d.wantReplay(3000, 3000)
		})
	}
}

func TestALargeSnapshotUndoesNoDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &database{Memory: store.NewMemory(), processor: make(chan struct{}, 1)}
		d := startDiaries(t, 1, &pool{db, make(chan struct{}, 4)})
		d.must(d.write("ann", entries{N: 1}))
		db.slowdown.Store(50)
		each(t, 4, 4, func(i int) error { // the last three share a write
			time.Sleep(time.Duration(i) * ms)
			if i == 2 {
				return errOf(d.code.burn(t.Context(), d.App(0).client, "ann", none{}))
			}
			return d.write("ann", []entries{{N: 1}, {1000, 2000}, {}, {N: 7}}[i])
		})
		d.wantReplay(7, 7)
	})
}
