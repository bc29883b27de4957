//go:build full || acceptance

package postgres

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// together runs calls at once, until they have met in shared requests. Requests that never end make them wait for each other.
func together(t *testing.T, c *batch.Combiner, n int, call func(i int)) {
	*c = batch.Combiner{Prepare: c.Prepare} // one that has seen no quick request waits longest
	var blockers, calls sync.WaitGroup
	ctx, unblock := context.WithCancel(t.Context())
	for range 4 {
		begun := make(chan bool)
		blockers.Go(func() {
			_ = c.Do(ctx, &batch.Call{Stream: "blocker"}, func() error { close(begun); <-ctx.Done(); return nil })
		})
		<-begun
	}
	for i := range n {
		calls.Go(func() { call(i) })
	}
	calls.Wait()
	unblock()
	blockers.Wait()
}

func ofType(typ int, w driver.Write) driver.Write {
	w.Ownership.Shard.Type = fmt.Sprint("type", typ)
	return w
}

// A fleet has a writer for each of several types. The last three commit transactions, which all use the same shards.
type fleet struct {
	*Store
	t     *testing.T
	model *store.Memory
	round int64
}

const fleetSize, fleetOwners = 9, 6

func newFleet(t *testing.T, c Config) *fleet {
	f := &fleet{Store: opened(t, c), t: t, model: store.NewMemory()}
	for i := range 3 * fleetSize {
		tenure := ofType(i/3, driver.Write{Ownership: tenureOf(fmt.Sprint(i % 3))}).Ownership
		must(t, errors.Join(f.Claim(t.Context(), tenure), f.model.Claim(t.Context(), tenure)))
	}
	must(t, errors.Join(f.commitRound(nil)...))
	return f
}

type fleetStore interface {
	driver.Journal
	driver.Inbox
	driver.Indexer
}

// batch returns the same writes for both stores, apart from the IDs of messages.
func (f *fleet) batch(db fleetStore, writer int) driver.Batch {
	r, seq := rand.New(rand.NewPCG(uint64(writer), uint64(f.round))), f.round
	name := fmt.Sprint(writer, "-", seq)
	event, state, created := eventOf(fmt.Sprint("e", writer, "/0"), seq), stateOf(fmt.Sprint("s", writer, "/0"), seq, name), eventOf(fmt.Sprint(name, "/", seq%3), 1)
	event.Events[0].Data, state.Snapshot.Data = []byte("event "+name), []byte("state "+name)
	event.Results = []driver.Result{{Key: "key:" + name, Data: []byte(name), TTL: time.Hour}}
	state.Entries = append(state.Entries, driver.IndexEntries{Index: "plain", Keys: []string{"all", "of " + name}, Value: []byte(name)})
	if seq%2 == 0 {
		state.Entries[1].Keys, state.Entries[1].ValueOnly = nil, true
	}
	if r.IntN(3) == 0 {
		event.Snapshot, event.Prune = &driver.Snapshot{Record: event.Events[0]}, seq-r.Int64N(2)
	}
	b := driver.Batch{Writer: fmt.Sprint(writer), Number: seq, Previous: seq - 1, Timeout: 8 * time.Second}
	for i, w := range []driver.Write{state, event, created} {
		w = ofType(min(writer, fleetOwners+i%2), w)
		if writer >= fleetOwners {
			w.Transaction, w.Results = "*"+name, append(w.Results, markerOf("*"+name)...)
		}
		b.Writes = append(b.Writes, w)
	}
	w := &b.Writes[0]
	pages, err := db.Receive(f.t.Context(), w.TypeID(), []string{w.Entity}, 1000)
	must(f.t, err)
	for _, m := range pages[0].Messages {
		w.Mail.Acks = append(w.Mail.Acks, driver.Ack{Position: m.Position, Next: m.Due + min(m.Due, 1)})
	}
	message := driver.Message{Type: w.TypeID().Type, Entity: w.Entity, Data: []byte(name)}
	reminder := message
	reminder.Reminder, reminder.Due, message.Receipt = fmt.Sprint("r", r.IntN(3)), 10*seq, &driver.Receipt{Order: writer%2 == 0}
	w.Mail.Cancels, w.Mail.Outbox = []string{reminder.Reminder}, []driver.Message{message, reminder}
	return b
}

func commitTo(ctx context.Context, db driver.Journal, b driver.Batch) error {
	if b.Writes[0].Transaction != "" {
		return db.CommitAll(ctx, b)
	}
	return db.Commit(ctx, b)
}

// commitRound commits a batch of each writer. spoil, which may be nil, changes that of the first.
func (f *fleet) commitRound(spoil func(*driver.Batch)) []error {
	f.round++
	ctx, errs, batches := f.t.Context(), make([]error, fleetSize), make([]driver.Batch, fleetSize)
	for i := range batches {
		batches[i] = f.batch(f.Store, i)
	}
	if spoil != nil {
		spoil(&batches[0])
	}
	together(f.t, &f.shared.commits, fleetSize, func(i int) { errs[i] = commitTo(ctx, f.Store, batches[i]) })
	for i, b := range batches {
		if errs[i] != nil {
			continue
		}
		must(f.t, commitTo(ctx, f.model, f.batch(f.model, i)))
		w := &b.Writes[0]
		pages, err := f.Receive(ctx, w.TypeID(), []string{w.Entity}, 0)
		must(f.t, err)
		if id, _ := w.Mail.Outbox[0].Receipt.Stored(); id != pages[0].Messages[0].ID {
			f.t.Errorf("the receipt of writer %d has ID %d; want %d", i, id, pages[0].Messages[0].ID)
		}
	}
	return errs
}

// describe returns all that a store has of a type.
func (f *fleet) describe(db fleetStore, typ int) (lines []string) {
	ctx, ring := f.t.Context(), driver.TypeID{Cluster: owner.Shard.Cluster, Type: fmt.Sprint("type", typ)}
	add := func(value any, err error) { lines = append(lines, fmt.Sprint(value, err)) }
	add(db.IndexRows(ctx, ring, driver.IndexRange{Index: "plain", To: "z", Limit: 50, Reverse: typ%2 == 0}))
	add(db.IndexRows(ctx, ring, driver.IndexRange{Index: "unique", To: "z", Limit: 50}))
	for writer := range fleetSize {
		state, event := fmt.Sprint("s", writer, "/0"), fmt.Sprint("e", writer, "/0")
		add(db.Load(ctx, ring, []driver.Query{{Entity: state, Limit: 1, Snapshot: true}, {Entity: event, Limit: 50}}))
		results, err := db.Results(ctx, ring, []driver.ResultQuery{{Entity: event, Key: fmt.Sprint("key:", writer, "-", f.round)}})
		for i, r := range results {
			add(r.Expiry > 0, nil)
			results[i].Expiry = 0 // each store has its own time of expiry
		}
		add(results, err)
		pages, _ := db.Receive(ctx, ring, []string{state}, 1000)
		for _, m := range pages[0].Messages {
			add([]any{m.Due, m.Reminder, string(m.Data)}, nil)
		}
	}
	for _, shard := range []string{"1", "2"} { // their events are never pruned
		events, err := db.ShardEvents(ctx, ring.Shard(shard), 0, 100)
		for _, e := range events {
			add(e.Position, err)
		}
	}
	return lines
}

func (f *fleet) check() {
	together(f.t, &f.shared.reads, fleetSize, func(typ int) {
		if got, want := f.describe(f.Store, typ), f.describe(f.model, typ); !slices.Equal(got, want) {
			f.t.Errorf("type %d has\n%q; want\n%q", typ, got, want)
		}
	})
}

func TestAllKindsOfWriteShareARequest(t *testing.T) {
	c := fresh(t)
	f, admin, fewest := newFleet(t, c), session(t, c), fleetSize
	for range 10 {
		must(t, errors.Join(f.commitRound(nil)...))
		fewest = min(fewest, scalar[int](t, admin, `SELECT count(DISTINCT written) FROM journal_batches WHERE writer::int < `+fmt.Sprint(fleetOwners)))
	}
	f.check()
	if fewest != 1 {
		t.Errorf("%d writers have needed at least %d transactions; want 1", fleetOwners, fewest)
	}
	if n := scalar[int](t, admin, `SELECT count(*) - count(DISTINCT (shard, position)) FROM journal_events`); n != 0 {
		t.Errorf("%d positions are repeated", n)
	}
}

func TestOneWritersFailureIsNotShared(t *testing.T) {
	for name, test := range map[string]struct {
		sql   string
		spoil func(*driver.Batch)
		want  error
	}{
		"a missing message":  {"", func(b *driver.Batch) { b.Writes[0].Mail.Acks[0].ID = 9999 }, store.ErrNoMessage},
		"an old state":       {"", func(b *driver.Batch) { b.Writes[0].After = 0 }, store.ErrConflict},
		"a lost shard":       {`UPDATE shards SET term = term + 1 WHERE type = 'type0'`, nil, store.ErrStaleEpoch},
		"a lost batch":       {`UPDATE journal_batches SET batch = 0 WHERE writer = '0'`, nil, store.ErrRewound},
		"a taken key":        {`UPDATE journal_index_entries SET entity = 'other', key = '0-2' WHERE type = 'type0' AND is_unique`, nil, store.ErrKeyTaken},
		"a locked state":     {`BEGIN; SELECT FROM journal_snapshots WHERE type = 'type0' FOR UPDATE`, nil, store.ErrUnknown},
		"a locked writer":    {`BEGIN; SELECT FROM journal_batches WHERE writer = '0' FOR UPDATE`, nil, store.ErrUnknown},
		"a locked shard":     {`BEGIN; SELECT FROM shards WHERE type = 'type0' FOR UPDATE`, nil, store.ErrUnknown},
		"a failing SQL rule": {`ALTER TABLE journal_results ADD CHECK (key <> 'key:0-2')`, nil, store.ErrUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			c := fresh(t)
			f := newFleet(t, c)
			execute(t, session(t, c), cmp.Or(test.sql, "SELECT"))
			errs := f.commitRound(test.spoil)
			must(t, errors.Join(errs[1:]...))
			if !errors.Is(errs[0], test.want) {
				t.Errorf("the faulty batch = %v; want %v", errs[0], test.want)
			}
			for typ := 1; typ < fleetSize; typ++ {
				if got, want := f.describe(f.Store, typ), f.describe(f.model, typ); !slices.Equal(got, want) {
					t.Errorf("type %d has\n%q; want\n%q", typ, got, want)
				}
			}
		})
	}
}

// Each transaction adds an entity to an index only if that is empty, so they must not be checked against the same state.
func TestConcurrentTransactionsStaySerializable(t *testing.T) {
	f, errs := newFleet(t, fresh(t)), make([]error, fleetSize-fleetOwners)
	together(t, &f.shared.commits, len(errs), func(i int) {
		w := ofType(0, stateOf(fmt.Sprint(i, "/1"), 1))
		w.Transaction, w.Results, w.Entries = w.Entity, markerOf(w.Entity), []driver.IndexEntries{{Index: "seat", Keys: []string{"a"}}}
		read := driver.IndexRead{Type: "type0", Range: driver.IndexRange{Index: "seat", To: "z", Limit: 9}, Digest: driver.DigestRows(nil)}
		errs[i] = f.CommitAll(t.Context(), driver.Batch{Writer: fmt.Sprint(fleetOwners + i), Previous: 1, Number: 2, Writes: []driver.Write{w}, Reads: []driver.IndexRead{read}})
	})
	if left := slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, store.ErrAborted) }); len(left) != 1 || left[0] != nil {
		t.Errorf("besides the aborted ones, the transactions have ended with %v; want one success", left)
	}
}

// A shared request gives up a wait early, so a cycle cannot be staged. This test records its order instead.
func TestSharedCommitKeepsTheOrderOfLocks(t *testing.T) {
	c := fresh(t)
	f, admin := newFleet(t, c), session(t, c)
	execute(t, admin, `CREATE TABLE seen (n serial, request timestamptz DEFAULT now(), place text COLLATE "C")`,
		`CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
			INSERT INTO seen (place) VALUES (concat(TG_ARGV[0], replace(NEW.type, '-', '~'), CASE WHEN TG_ARGV[0] <> '8' THEN NEW.entity END)); RETURN NULL; END$$`,
		`CREATE TRIGGER see AFTER INSERT ON journal_events FOR EACH ROW EXECUTE FUNCTION see(5)`,
		`CREATE TRIGGER see AFTER INSERT ON journal_results FOR EACH ROW EXECUTE FUNCTION see(6)`,
		`CREATE TRIGGER see AFTER INSERT OR UPDATE ON journal_snapshots FOR EACH ROW EXECUTE FUNCTION see(7)`,
		`CREATE TRIGGER see AFTER INSERT ON journal_index_entries FOR EACH ROW WHEN (NEW.is_unique) EXECUTE FUNCTION see(8)`)
	must(t, errors.Join(f.commitRound(nil)...))
	for _, places := range scalar[[]string](t, admin, `SELECT ARRAY(SELECT string_agg(place, ' ' ORDER BY n) FROM seen GROUP BY request
		HAVING array_agg(place ORDER BY n) <> array_agg(place ORDER BY place))`) {
		t.Errorf("a request has locked its rows in the order %s", places)
	}
}

func TestReadsShareARequestUnlessTheirAnswersAreLarge(t *testing.T) {
	const readers = 40
	s, ctx := opened(t, fresh(t)), t.Context()
	large := bytes.Repeat([]byte("x"), driver.MaxValue)
	w := stateOf("a1", 1)
	w.Snapshot.Data, w.Results = large, []driver.Result{{Key: "key:a", Data: large, TTL: time.Hour}}
	w.Events = []driver.Record{{Seq: 2, Name: "e", Data: large[:200<<10]}, {Seq: 3, Name: "e", Data: large[:200<<10]}, {Seq: 4, Name: "e"}}
	w.Entries = []driver.IndexEntries{{Index: "i", Value: large[:driver.MaxIndexValue]}}
	for i := range driver.MaxIndexKeys {
		w.Entries[0].Keys = append(w.Entries[0].Keys, fmt.Sprint(100+i))
	}
	must(t, errors.Join(s.Claim(ctx, w.Ownership), s.Commit(ctx, driver.Batch{Writer: "w", Number: 1, Writes: []driver.Write{w}}), errOf(s.Put(ctx, w.Ownership, "k", 0, large))))
	for i := range readers { // each small answer is of another type
		small := stateOf("a1", 1)
		small.Ownership.Shard.Type = fmt.Sprint(i)
		must(t, errors.Join(s.Claim(ctx, small.Ownership), s.Commit(ctx, driver.Batch{Writer: fmt.Sprint(i), Number: 1, Writes: []driver.Write{small}})))
	}
	before := s.data.conns.Stat().AcquireCount()
	together(t, &s.shared.reads, readers, func(i int) {
		var complete bool
		switch i {
		case 0, 1:
			h, err := s.Load(ctx, w.TypeID(), []driver.Query{{Entity: "a1", Limit: 9, Snapshot: i == 0}, {Entity: "b", Limit: 1}})
			complete = err == nil && len(h[0].Events) == 3 && len(h[0].Events[1].Data) == 200<<10 && len(h[0].Snapshot.Data) == (1-i)*len(large)
		case 2:
			found, err := s.Results(ctx, w.TypeID(), []driver.ResultQuery{{Entity: "a1", Key: "key:a"}})
			complete = err == nil && bytes.Equal(found[0].Data, large)
		case 3:
			e, err := s.Get(ctx, w.Ownership.Shard, "k")
			complete = err == nil && bytes.Equal(e.Value, large)
		case 4, 5:
			page, err := s.IndexRows(ctx, w.TypeID(), driver.IndexRange{Index: "i", To: "z", Limit: 200, Reverse: i == 5})
			complete = err == nil && len(page) == driver.MaxIndexKeys
		default:
			h, err := s.Load(ctx, driver.TypeID{Cluster: w.TypeID().Cluster, Type: fmt.Sprint(i)}, []driver.Query{{Entity: "a1", Limit: 1, Snapshot: true}})
			complete = err == nil && h[0].Head == 1
		}
		if !complete {
			t.Errorf("read %d is wrong or incomplete", i)
		}
	})
	if n := s.data.conns.Stat().AcquireCount() - before; n > readers/2 {
		t.Errorf("%d reads, of which 6 are large, have made %d requests; want about 7", readers, n)
	}
}

func TestClaimsShareARequestAndPassABusyShard(t *testing.T) {
	c, ctx := fresh(t), t.Context()
	f, admin, errs := newFleet(t, c), session(t, c), make([]error, 4*fleetSize)
	execute(t, admin, `UPDATE shards SET term = term + 5 WHERE type = 'type1' AND shard = '0'`, `BEGIN; SELECT FROM shards WHERE type = 'type0' AND shard = '0' FOR UPDATE`)
	blocked, giveUp := context.WithCancel(ctx)
	var others sync.WaitGroup
	others.Add(len(errs) - 1)
	go func() { others.Wait(); giveUp() }()
	before := f.data.conns.Stat().AcquireCount()
	together(t, &f.shared.claims, len(errs), func(i int) {
		tenure := ofType(i%fleetSize, driver.Write{Ownership: tenureOf(fmt.Sprint(i / fleetSize))}).Ownership
		tenure.Epoch.Term++
		errs[i] = f.Claim(blocked, tenure)
		if i > 0 {
			others.Done()
		}
	})
	must(t, errors.Join(errs[2:]...))
	if n := f.data.conns.Stat().AcquireCount() - before; !errors.Is(errs[0], store.ErrUnknown) || !errors.Is(errs[1], store.ErrStaleEpoch) || n > fleetSize {
		t.Errorf("a blocked claim = %v, and a stale one = %v, in %d requests; want ErrUnknown, ErrStaleEpoch and about 2", errs[0], errs[1], n)
	}
	execute(t, admin, `ROLLBACK`)
	for i, err := range f.commitRound(nil) {
		if !errors.Is(err, store.ErrStaleEpoch) {
			t.Errorf("the next commit of writer %d = %v; want ErrStaleEpoch", i, err)
		}
	}
}
