package persist

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/batch"
	"github.com/troupe-go/troupe/internal/inbox"
	"github.com/troupe-go/troupe/internal/member"
	"github.com/troupe-go/troupe/internal/observe"
	"github.com/troupe-go/troupe/internal/pace"
	"github.com/troupe-go/troupe/internal/storeuse"
	"github.com/troupe-go/troupe/store"
)

// A Node is what a Journal needs of its node. *troupe.Node implements it.
type Node interface {
	Name() string
	Store() store.Store
	Log() *slog.Logger
	Done() <-chan struct{}
}

// A Journal is one node's connection to the stored data of a [Model]. It ends with the node.
type Journal[S any] struct {
	*backend
	model   *model[S]
	replies sync.Map // reflect.Type of R to *wire.Value[R]
}

// Open validates a model and connects it to the node's store. Call it once for each node.
func Open[S any](n Node, m Model[S]) (*Journal[S], error) {
	compiled, err := m.compile()
	if err != nil {
		return nil, err
	}
	db, ok := n.Store().(store.Journal)
	if !ok {
		return nil, fmt.Errorf("open %q: %w", m.Name, ErrNoJournal)
	}
	if err := storeuse.Of(n).Need(); err != nil {
		return nil, fmt.Errorf("open %q: %w", m.Name, err)
	}
	ring := store.Ring{Cluster: n.Name(), Type: m.Name}
	if err := store.CheckRing(ring); err != nil {
		return nil, err
	}
	purger, purgeable := db.(store.Purger)
	if _, ok := db.(store.Projections); m.Changes && !ok {
		return nil, fmt.Errorf("open %q: option Changes: the store has no projections: %w", m.Name, inbox.WithRemedy(errors.ErrUnsupported))
	} else if m.Purge && !purgeable {
		return nil, fmt.Errorf("open %q: option Purge: %w", m.Name, inbox.WithRemedy(store.ErrNoPurge))
	}
	compiled.purgeable = purgeable
	compiled.reportTo(n)
	j := &Journal[S]{backend: newBackend(n, db, ring), model: compiled}
	j.journal = j
	if m.Purge {
		go j.purge(purger)
	}
	return j, nil
}

// Decode verifies, decodes and upcasts a stored event.
func (j *Journal[S]) Decode(r store.Record) (event any, err error) { return j.model.decodeChange(r) }

// Singleton returns the owner to pass to [RecoverAs] in singleton.Type.StartLeased. The lease's
// token fences out earlier instances.
func (j *Journal[S]) Singleton(token store.Token) store.Owner {
	epoch := store.Epoch{Term: 1, N: uint64(token)}
	return &leaseOwner{j.node.Store(), store.Tenure{Shard: j.ring.Shard(singletonShard), Epoch: epoch}}
}

const singletonShard = "singleton"

type leaseOwner struct {
	state  store.State
	tenure store.Tenure
}

func (o *leaseOwner) Owned() store.Tenure             { return o.tenure }
func (o *leaseOwner) Claim(ctx context.Context) error { return o.state.Claim(ctx, o.tenure) }
func (o *leaseOwner) Check(err error) error           { return err }

const (
	maxRecoveries = 64
	storeTimeout  = 10 * time.Second       // of one request
	readRetryFor  = 5 * time.Second        // before a failing read fails its entity
	stopPoll      = 250 * time.Millisecond // polling spares each entity the memory of a Done channel
	expireEvery   = time.Minute
)

// A backend batches the store requests of one type on one node.
type backend struct {
	journal    any // its *Journal[S]; a field for that would enlarge every Entity
	node       Node
	ctx        context.Context // ends with the node
	db         store.Journal
	inbox      *inbox.Service          // nil if the store has no inbox
	canceller  store.ReminderCanceller // nil for most stores
	ring       store.Ring
	observed   *observe.Node
	log        *slog.Logger
	seed       maphash.Seed
	commits    *committer
	rewinds    rewinds
	foreign    foreignBatches
	histories  *reader[store.Query, store.History]
	pages      *reader[store.Query, store.History] // of the Feed
	results    *reader[store.CommandID, store.Result]
	recoveries chan struct{} // a semaphore
	watchers   watchers
	creations  newEntities
	outage     codecOutage
}

func newBackend(n Node, db store.Journal, ring store.Ring) *backend {
	ctx, cancel := context.WithCancel(context.Background())
	b := &backend{
		node: n, ctx: ctx, db: db, ring: ring, log: n.Log().With(slog.String("type", ring.Type)),
		observed: observe.Of(n), seed: maphash.MakeSeed(), recoveries: make(chan struct{}, maxRecoveries),
	}
	if full, ok := n.(inbox.Node); ok {
		b.inbox = inbox.Of(full)
	}
	b.canceller, _ = db.(store.ReminderCanceller)
	b.commits = newCommitter(b)
	b.observed.AddCommits(func() []observe.BlockedCommit { return b.commits.blocked(ring.Type) })
	b.observed.Reporters.Add(func() []member.Wait { return b.outage.waits(ring.Type) })
	b.histories, b.pages, b.results = newReader(b, db.Load), newReader(b, b.loadDistinct), newReader(b, db.Results)
	go func() {
		<-n.Done()
		cancel()
	}()
	go func() {
		for b.sleep(forgetSuspect) {
			b.commits.forgetSuspects()
		}
	}()
	b.observed.ExpireResults.Do(func() { go b.expire("expired command results", db.ExpireResults) })
	if p, ok := db.(store.Projections); ok {
		go b.expire("retained events", func(ctx context.Context, limit int) (int, error) { return p.ReleaseEvents(ctx, ring, limit) })
	}
	if w, ok := db.(store.Witness); ok {
		go b.verify(w)
	}
	if v, ok := db.(store.Vacuumed); ok {
		b.observed.WatchVacuum.Do(func() { go b.watchVacuum(v) })
	}
	return b
}

// request makes one call to the store.
func (b *backend) request(f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(b.ctx, storeTimeout)
	defer cancel()
	err := f(ctx)
	if err != nil && !store.Refused(err) {
		b.observed.StoreErrors.Add(1)
	}
	return err
}

// retry repeats a request with backoff while its outcome is unknown and again returns true.
func (b *backend) retry(f func(context.Context) error, again func(error) bool) error {
	for delay := 10 * time.Millisecond; ; delay = min(2*delay, time.Second) {
		err := b.request(f)
		if err == nil || store.Refused(err) || !again(err) || !b.sleep(delay) {
			return err
		}
	}
}

// retryBriefly rides out a short outage, such as a database restart.
func (b *backend) retryBriefly(ctx context.Context, f func(context.Context) error) error {
	began := time.Now()
	return b.retry(f, func(error) bool { return ctx.Err() == nil && time.Since(began) < readRetryFor })
}

func (b *backend) sleep(d time.Duration) (running bool) { return pace.Sleep(b.node, d, b.ctx.Done()) }

// awaitChore is sleep before periodic work, of which a node does only so much whatever its number of types.
func (b *backend) awaitChore(d time.Duration) (running bool) {
	if !b.sleep(d) {
		return false
	}
	select {
	case <-b.observed.Chores.Turn(b.node):
		return true
	case <-b.ctx.Done():
		return false
	}
}

// await waits for done. It gives up within stopPoll of the end of ctx.
func await(ctx context.Context, done <-chan struct{}) error {
	poll := time.NewTicker(stopPoll)
	defer poll.Stop()
	for {
		select {
		case <-done:
			return nil
		case <-poll.C:
			if err := ctx.Err(); err != nil {
				return err
			}
		}
	}
}

// A reader combines concurrent reads of one kind.
type reader[Q, A any] struct{ queue batch.Queue[*read[Q, A]] }

type read[Q, A any] struct {
	query  Q
	answer A
	err    error
}

func newReader[Q, A any](b *backend, fetch func(context.Context, store.Ring, []Q) ([]A, error)) *reader[Q, A] {
	r := new(reader[Q, A])
	r.queue.Overlap = batch.OverlapFor(b.db)
	r.queue.Run = func(reads []*read[Q, A]) {
		queries := make([]Q, len(reads))
		for i, one := range reads {
			queries[i] = one.query
		}
		var answers []A
		err := b.retryBriefly(b.ctx, func(ctx context.Context) (err error) {
			answers, err = fetch(ctx, b.ring, queries)
			return err
		})
		for i, one := range reads {
			if one.err = err; err == nil {
				one.answer = answers[i]
			}
		}
	}
	return r
}

// start queues a read and returns a function that waits for it.
func (r *reader[Q, A]) start(query Q) func(context.Context) (A, error) {
	one := &read[Q, A]{query: query}
	ticket := r.queue.Add(one, 0)
	return func(ctx context.Context) (none A, err error) {
		if err := await(ctx, ticket.Done()); err != nil {
			r.queue.Cancel(ticket)
			return none, err
		}
		return one.answer, one.err
	}
}
