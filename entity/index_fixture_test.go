package entity_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

type profile struct {
	Team, Email string
	Joined      time.Time
	Points      int
}

// merge takes the fields that are set, and adds the points.
func (p *profile) merge(event any) {
	change := event.(profile)
	if change.Team != "" {
		p.Team, p.Joined = change.Team, change.Joined
	}
	if change.Email != "" {
		p.Email = change.Email
	}
	p.Points += change.Points
}

// profiles is the type in one version of a program.
type profiles struct {
	*entity.Client[profile]
	edit, signUp    entity.Op[profile, profile, int]
	remove          entity.Op[profile, entity.None, entity.None]
	editOther       entity.Op[profile, profile, int] // in a transaction; Team is the other's ID
	hang            entity.Op[profile, time.Duration, int]
	teammates       entity.Op[profile, string, string]
	byTeam, byEmail *entity.Index[profile, int]
}

// indexStore takes a millisecond for each commit, so that commands race.
type indexStore struct {
	*store.Memory
	commits  *storetest.Faulty
	blind    atomic.Bool  // reads of unique keys fail
	delay    atomic.Int64 // added to that millisecond
	entries  atomic.Int64
	lookups  atomic.Int64
	paused   atomic.Bool  // listings fail, which holds a build
	down     atomic.Bool  // loads fail
	lostEnds atomic.Int64 // the number of writes of a ready record that still fail
	slowRead atomic.Bool  // a read of an index's record takes five seconds
}

func (s *indexStore) Get(ctx context.Context, shard driver.Shard, key string) (driver.Entry, error) {
	if shard.Type == "troupe.indexes" && s.slowRead.Load() {
		select {
		case <-time.After(5 * time.Second):
		case <-ctx.Done():
			return driver.Entry{}, ctx.Err()
		}
	}
	return s.Memory.Get(ctx, shard, key)
}

func (s *indexStore) Put(ctx context.Context, t driver.Ownership, key string, at store.Revision, value []byte) (none store.Revision, _ error) {
	if strings.Contains(string(value), `"Phase":"ready"`) && s.lostEnds.Load() > 0 {
		s.lostEnds.Add(-1)
		return none, store.ErrUnknown
	}
	return s.Memory.Put(ctx, t, key, at, value)
}

func (s *indexStore) Entities(ctx context.Context, r driver.TypeID, after string, limit int) ([]driver.Listed, error) {
	if s.paused.Load() {
		return nil, store.ErrUnknown
	}
	return s.Memory.Entities(ctx, r, after, limit)
}

func (s *indexStore) Load(ctx context.Context, r driver.TypeID, q []driver.Query) ([]driver.History, error) {
	if s.down.Load() {
		return nil, store.ErrUnknown
	}
	return s.Memory.Load(ctx, r, q)
}

func (s *indexStore) Commit(ctx context.Context, b driver.Batch) error {
	time.Sleep(time.Millisecond + time.Duration(s.delay.Load()))
	for i := range b.Writes {
		s.entries.Add(int64(len(b.Writes[i].Entries)))
	}
	return s.commits.Commit(ctx, b)
}

func (s *indexStore) KeyOwners(ctx context.Context, r driver.TypeID, keys []driver.UniqueKey) ([]string, error) {
	s.lookups.Add(1)
	if s.blind.Load() {
		return nil, store.ErrUnknown
	}
	return s.Memory.KeyOwners(ctx, r, keys)
}

// A directory is a cluster of profiles. Its flags decide what a starting node runs.
type directory struct {
	*troupetest.Cluster[*profiles]
	t       *testing.T
	db      *indexStore
	options []entity.Option
	declare func(*entity.Type[profile]) // may be nil

	sourced, unindexed, notUnique bool
	folds                         bool   // the case of emails
	secret                        []byte // hashes them
	rebalanceEvery                time.Duration
	activations, effects          atomic.Int64
}

func onDirectories(t *testing.T, f func(*testing.T, *directory)) {
	for name, sourced := range map[string]bool{"stored": false, "event-sourced": true} {
		bubble(t, name, func(t *testing.T) {
			t.Cleanup(func() { time.Sleep(time.Minute) }) // lets commits end
			memory := store.NewMemory()
			f(t, &directory{t: t, sourced: sourced, db: &indexStore{Memory: memory, commits: storetest.NewFaulty(memory)}})
		})
	}
}

func (d *directory) start(nodes int) {
	d.Cluster = troupetest.New(d.t, nodes, d.join, func(_ int, c *troupe.Config) {
		c.Store = d.db
	})
}

func (d *directory) restart(nodes ...int) {
	for _, i := range nodes {
		equal(d.t, d.Restart(i), nil)
	}
}

func (d *directory) join(n *troupe.Node) (p *profiles, err error) {
	typ := entity.Stored[profile]("profile", d.options...)
	if d.sourced {
		typ = entity.EventSourced("profile", (*profile).merge, append(d.options, entity.Event[profile]("edited"))...)
	}
	edit := func(s *profile, c entity.Ctx, change profile) int {
		switch {
		case change == profile{}:
		case d.sourced:
			c.Emit(change)
		default:
			s.merge(change)
		}
		return s.Points
	}
	effect := entity.Method(typ, "effect", func(*profile, entity.Ctx, entity.None) (int64, error) { return d.effects.Add(1), nil })
	p = &profiles{edit: entity.Method(typ, "edit", func(s *profile, c entity.Ctx, change profile) (int, error) { return edit(s, c, change), nil })}
	p.signUp = entity.Method(typ, "signUp", func(s *profile, c entity.Ctx, change profile) (int, error) {
		effect.After(c, "timer", 0, entity.None{})
		c.AfterCommit(func(context.Context) { d.effects.Add(1) })
		equal(d.t, effect.Send(c, typ.On(c), "mailer", entity.None{}), nil)
		return edit(s, c, change), nil
	})
	p.remove = entity.Method(typ, "remove", func(_ *profile, c entity.Ctx, _ entity.None) (entity.None, error) {
		c.Delete()
		return entity.None{}, nil
	})
	p.teammates = entity.Method(typ, "teammates", func(_ *profile, c entity.Ctx, team string) (string, error) {
		return idsIn(c, p.byTeam, typ.On(c), prefix(team))
	})
	p.editOther = entity.Transaction(typ, "editOther", func(_ *profile, c entity.Ctx, change profile) (int, error) {
		return p.edit(c, typ.On(c), change.Team, change)
	})
	p.hang = entity.Method(typ, "hang", func(_ *profile, _ entity.Ctx, d time.Duration) (int, error) { time.Sleep(d); return 0, nil })
	entity.OnActivate(typ, func(*profile, entity.Ctx) (func(), error) { d.activations.Add(1); return nil, nil })
	if !d.unindexed {
		d.declareIndexes(typ, p)
	}
	p.Client, err = typ.Join(n, entity.Sharding{Shards: 6, RebalanceEvery: d.rebalanceEvery})
	return p, err
}

func (d *directory) declareIndexes(typ *entity.Type[profile], p *profiles) {
	p.byTeam = entity.NewIndex(typ, "team", func(s *profile) ([]entity.IndexKey, int) {
		if s.Team == "panic" {
			panic("no such team")
		}
		return []entity.IndexKey{{s.Team, s.Joined}}, s.Points / 100
	}).PlainKeys()
	folds := d.folds
	p.byEmail = entity.NewIndex(typ, "email", func(s *profile) (keys []entity.IndexKey, level int) {
		for email := range strings.FieldsSeq(s.Email) {
			if folds {
				email = strings.ToLower(email)
			}
			keys = append(keys, entity.IndexKey{email})
		}
		return keys, s.Points / 100
	}).PlainKeys()
	if d.secret != nil {
		p.byEmail.Hashed(d.secret)
	}
	if d.declare != nil {
		d.declare(typ)
	}
	if !d.notUnique {
		p.byEmail.Unique()
	}
}

func (d *directory) edit(id string, change profile) error {
	_, err := d.App(0).edit(d.t.Context(), d.App(0).Client, id, change)
	return err
}

func (d *directory) put(id string, change profile) {
	d.t.Helper()
	equal(d.t, d.edit(id, change), nil)
}

func (d *directory) remove(id string) {
	ok(d.App(0).remove(d.t.Context(), d.App(0).Client, id, entity.None{}))
}

func prefix(parts ...any) entity.IndexQuery { return entity.IndexQuery{Prefix: parts} }

// idsIn returns the IDs that a query finds, each with its value unless that is 0.
func idsIn[S any](ctx context.Context, x *entity.Index[S, int], in *entity.Client[S], q entity.IndexQuery) (string, error) {
	var ids []string
	for e, err := range x.Find(ctx, in, q) {
		if err != nil {
			return "", err
		}
		ids = append(ids, strings.TrimSuffix(fmt.Sprint(e.ID, "=", e.Value), "=0"))
	}
	return strings.Join(ids, " "), nil
}

// team and email read through the last node.
func (d *directory) team(q entity.IndexQuery) string {
	p := d.App(d.Size() - 1)
	return ok(idsIn(d.t.Context(), p.byTeam, p.Client, q))
}

func (d *directory) email(parts ...any) string {
	p := d.App(d.Size() - 1)
	return ok(idsIn(d.t.Context(), p.byEmail, p.Client, prefix(parts...)))
}

func (d *directory) expectWait(node int, texts ...string) {
	d.t.Helper()
	waits := fmt.Sprint(observe.Of(d.Node(node)).Reporters.Waits())
	for _, text := range texts {
		if !strings.Contains(waits, text) {
			d.t.Errorf("%q is missing in %s", text, waits)
		}
	}
}
