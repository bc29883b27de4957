package entity

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/transport"
)

// ErrCursor means that a watch was to resume after a sequence number that its entity has not
// reached. The cursor is that of another entity, or the database was restored. Watch from 0.
const ErrCursor = Error("entity: the cursor is ahead of the entity")

// WaitWatch is the kind of the entries in troupe.Node.Why for watches that cannot reach their entity.
const WaitWatch troupe.WaitKind = "watch"

const (
	checkHomesEvery = 200 * time.Millisecond
	watchOverdue    = 5 * time.Second
)

// watches is the readers' side of one type's watches on one node. The readers keep their cursors,
// and all that wait at the same one share a poll.
type watches struct {
	node    persist.Node
	typ     string
	durable bool // otherwise an entity's sequence number may fall
	ref     func(id string) actor.Ref[Message]
	region  shard.Region  // nil in a Sandbox
	wait    time.Duration // for which the host may keep a request

	mu       sync.Mutex
	polls    map[pollKey]*poll
	shards   map[string]*watchedShard
	checking bool // a goroutine runs checkHomes
}

type pollKey struct {
	id, view, arg, caller string
	after                 int64
}

// A poll asks an entity until it has changed.
type poll struct {
	pollKey
	cancel context.CancelFunc
	done   chan struct{}
	change change
	err    error

	// The lock of watches guards the rest.
	readers int
	problem error // of the last request
	since   time.Time
}

// A watchedShard has the requests that wait at one home. If the home changes they are repeated,
// because the old host may be dead or hear of no more changes.
type watchedShard struct {
	home     troupe.ID
	requests map[context.Context]context.CancelFunc
}

func newWatches(n persist.Node, t *definition, ref func(string) actor.Ref[Message], region shard.Region, wait time.Duration) *watches {
	return &watches{node: n, typ: t.name, durable: t.durable, ref: ref, region: region, wait: wait, polls: map[pollKey]*poll{}, shards: map[string]*watchedShard{}}
}

// changes yields the results of the view that m calls, if any. It ends after an error.
func (w *watches) changes(ctx context.Context, id string, m Message, after int64) iter.Seq2[change, error] {
	return func(yield func(change, error) bool) {
		if after < 0 {
			yield(change{}, fmt.Errorf("%w: the cursor %d is negative", store.ErrBadArgument, after))
			return
		}
		key := pollKey{id, m.Method, string(m.argument()), string(m.Caller), after}
		if after == 0 {
			key.after = -1 // an entity that was never stored has a state too
		}
		for {
			c, err := w.await(ctx, key)
			if err != nil {
				yield(change{}, fmt.Errorf("watch %s/%s: %w", w.typ, printable.ID(id), err))
				return
			}
			missedDeletion := key.after >= 0 && key.after < c.Deleted && c.Deleted < c.Seq
			if missedDeletion && !yield(change{Seq: c.Deleted, Deleted: c.Deleted}, nil) || !yield(c, nil) {
				return
			}
			key.after = c.Seq
		}
	}
}

// await joins or starts a poll. The last reader to give up ends it.
func (w *watches) await(ctx context.Context, key pollKey) (change, error) {
	if err := ctx.Err(); err != nil {
		return change{}, err
	}
	w.mu.Lock()
	p := w.polls[key]
	if p == nil {
		polling, cancel := context.WithCancel(context.Background())
		p = &poll{pollKey: key, cancel: cancel, done: make(chan struct{})}
		w.polls[key] = p
		go w.run(polling, p)
	}
	p.readers++
	w.mu.Unlock()
	var err error
	select {
	case <-p.done:
		return p.change, p.err
	case <-ctx.Done():
		err = ctx.Err()
	case <-w.node.Done():
		err = shard.ErrEnded
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if p.readers--; p.readers == 0 {
		w.endLocked(p)
	}
	return change{}, err
}

func (w *watches) endLocked(p *poll) {
	if p.cancel(); w.polls[p.pollKey] == p {
		delete(w.polls, p.pollKey)
	}
}

func (w *watches) run(ctx context.Context, p *poll) {
	for failures := 0; ctx.Err() == nil; {
		p.change, p.err = w.request(ctx, p)
		if p.err == nil && p.change.Seq < p.after && w.durable {
			p.err = w.behind(ctx, p)
		}
		if p.err == nil && p.change.Seq != p.after || endsWatch(p.err) {
			break
		}
		w.mu.Lock()
		if p.problem = p.err; failures == 0 {
			p.since = time.Now()
		}
		w.mu.Unlock()
		if p.err == nil {
			failures = 0
			continue
		}
		work.Backoff(ctx, failures)
		failures++
	}
	w.mu.Lock()
	w.endLocked(p)
	w.mu.Unlock()
	close(p.done)
}

// request asks once. The change has the poll's own cursor if the entity must be asked again.
func (w *watches) request(ctx context.Context, p *poll) (change, error) {
	m := Message{Method: watchPrefix + p.view, Arg: encode(watchRequests, watchRequest{p.after, []byte(p.arg)}), Caller: []byte(p.caller)}
	data, err := w.ask(ctx, p.id, m)
	if err == nil && len(data) == 0 {
		return change{Seq: p.after}, nil
	} else if err != nil {
		return change{}, err
	}
	c, _, err := changes.Decode(data)
	return c, err
}

// ask sends a request that the entity may keep. Without data or an error, it must be repeated.
func (w *watches) ask(ctx context.Context, id string, m Message) ([]byte, error) {
	request, cancel := context.WithCancel(ctx)
	defer cancel()
	defer w.track(request, id, cancel)()
	data, err := actor.AskWithin(request, w.ref(id), m, w.wait+DefaultTimeout)
	if request.Err() != nil {
		return nil, nil // the home has changed, or the caller has gone
	}
	return data, err
}

// behind tells a wrong cursor from the answer of an owner that has been replaced.
func (w *watches) behind(ctx context.Context, p *poll) error {
	ctx, cancel := context.WithTimeout(ctx, DefaultTimeout)
	defer cancel()
	query := driver.Query{Entity: store.EntityKey(p.id), After: p.after, Limit: 1, Snapshot: true}
	stored, err := w.node.Store().Load(ctx, driver.TypeID{Cluster: w.node.Name(), Type: w.typ}, []driver.Query{query})
	switch {
	case err != nil:
		return err
	case max(stored[0].Head, stored[0].Floor) < p.after:
		return fmt.Errorf("%w: it is %d, and the entity is at %d", ErrCursor, p.after, stored[0].Head)
	}
	return fmt.Errorf("the entity's host answers with sequence number %d, but %d is stored", p.change.Seq, stored[0].Head)
}

// endsWatch reports whether a request would fail again, whatever happens in the cluster.
func endsWatch(err error) bool {
	return errtree.IsAny(err,
		ErrCursor, ErrNotDurable, ErrViewChanged, persist.ErrUnreadable, transport.ErrTooLarge,
		shard.ErrEnded, shard.ErrNoID, shard.ErrLongID, shard.ErrShardNumber, shard.ErrDisagree,
	)
}

// track has a request cancelled when its shard's home changes.
func (w *watches) track(request context.Context, id string, cancel context.CancelFunc) (untrack func()) {
	if w.region == nil {
		return func() {}
	}
	name := w.region.ShardOf(id)
	home, _ := w.region.Home(name)
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.shards[name]
	if s == nil {
		s = &watchedShard{home: home, requests: map[context.Context]context.CancelFunc{}}
		w.shards[name] = s
	}
	s.requests[request] = cancel
	if !w.checking {
		w.checking = true
		go w.checkHomes()
	}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(s.requests, request)
	}
}

func (w *watches) checkHomes() {
	for more := true; more; {
		if elapsed := wake.Pause(w.node.Done(), checkHomesEvery); !elapsed {
			return
		}
		w.mu.Lock()
		for name, s := range w.shards {
			if home, _ := w.region.Home(name); home != s.home || len(s.requests) == 0 {
				for _, cancel := range s.requests {
					cancel()
				}
				delete(w.shards, name)
			}
		}
		more = len(w.shards) > 0
		w.checking = more
		w.mu.Unlock()
	}
}

// waits reports the polls whose requests keep failing.
func (w *watches) waits() []troupe.Wait {
	w.mu.Lock()
	defer w.mu.Unlock()
	var oldest *poll
	readers := 0
	for _, p := range w.polls {
		if p.problem != nil && time.Since(p.since) > watchOverdue {
			if readers += p.readers; oldest == nil || p.since.Before(oldest.since) {
				oldest = p
			}
		}
	}
	if oldest == nil {
		return nil
	}
	about := member.About{Type: w.typ, ID: oldest.id, Held: readers}
	return []troupe.Wait{{What: WaitWatch, About: about, Since: oldest.since, Why: fmt.Sprintf("%d watches of type %q get no updates; the first is of %s: %s",
		readers, w.typ, printable.Quote(oldest.id), printable.Text(oldest.problem.Error()))}}
}
