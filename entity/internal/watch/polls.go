package watch

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/spec"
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

// WaitKind is the kind of the entries in troupe.Node.Why for watches that cannot reach their
// entity.
const WaitKind troupe.WaitKind = "watch"

const (
	// CheckHomesEvery is how often a node looks whether the entities for which it waits have moved.
	CheckHomesEvery = 200 * time.Millisecond

	overdue = 5 * time.Second // until a failing poll is reported
)

// Polls has the requests of one node's readers to a type's entities. The readers keep their
// cursors, and all that wait at the same one share a poll.
type Polls struct {
	node    persist.Node
	typ     string
	durable bool // otherwise an entity's sequence number may fall
	ref     func(id string) actor.Ref[message.Message]
	region  shard.Region  // nil in a Sandbox
	wait    time.Duration // for which the entity's node may keep a request

	mu       sync.Mutex
	polls    map[pollKey]*poll        // those that have a reader and no result yet
	shards   map[string]*watchedShard // by name
	checking bool                     // a goroutine runs checkHomes
}

// A pollKey has all that decides the answer to a poll.
type pollKey struct {
	id, view, arg, caller string
	after                 int64
}

// A poll asks an entity until it has changed. Its goroutine writes change and err, and the readers
// read them once done is closed.
type poll struct {
	pollKey
	cancel context.CancelFunc
	done   chan struct{}
	change message.Change
	err    error

	// The mutex of Polls guards the rest.
	readers int
	problem error     // of the last request
	since   time.Time // of the first failure in a row
}

// A watchedShard has the requests that wait at one home. If the home changes they are repeated,
// because the old host may be dead or hear of no more changes.
type watchedShard struct {
	home     troupe.ID
	requests map[context.Context]context.CancelFunc
}

// NewPolls returns the Polls of a type.
func NewPolls(n persist.Node, t *spec.Type, ref func(string) actor.Ref[message.Message], region shard.Region, wait time.Duration) *Polls {
	return &Polls{node: n, typ: t.Name, durable: t.Durable, ref: ref, region: region, wait: wait, polls: map[pollKey]*poll{}, shards: map[string]*watchedShard{}}
}

// Changes yields the results of the view that m calls, or only the sequence numbers if m names no
// view. It ends after an error. A slow reader skips changes, but it is told of a deletion that it
// has missed.
func (w *Polls) Changes(ctx context.Context, id string, m message.Message, after int64) iter.Seq2[message.Change, error] {
	return func(yield func(message.Change, error) bool) {
		if after < 0 {
			yield(message.Change{}, fmt.Errorf("%w: the cursor %d is negative", store.ErrBadArgument, after))
			return
		}
		key := pollKey{id, m.Method, string(message.Argument(&m)), string(m.Caller), after}
		if after == 0 {
			key.after = -1 // an entity that was never stored has a state too
		}
		for {
			c, err := w.await(ctx, key)
			if err != nil {
				yield(message.Change{}, fmt.Errorf("watch %s/%s: %w", w.typ, printable.ID(id), err))
				return
			}
			missedDeletion := key.after >= 0 && key.after < c.Deleted && c.Deleted < c.Seq
			if missedDeletion && !yield(message.Change{Seq: c.Deleted, Deleted: c.Deleted}, nil) || !yield(c, nil) {
				return
			}
			key.after = c.Seq
		}
	}
}

// await joins or starts a poll. The last reader to give up ends it.
func (w *Polls) await(ctx context.Context, key pollKey) (message.Change, error) {
	if err := ctx.Err(); err != nil {
		return message.Change{}, err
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
	p.readers--
	if p.readers == 0 {
		w.endLocked(p)
	}
	return message.Change{}, err
}

// endLocked stops a poll. A newer one may already have its key.
func (w *Polls) endLocked(p *poll) {
	p.cancel()
	if w.polls[p.pollKey] == p {
		delete(w.polls, p.pollKey)
	}
}

// run repeats a poll's request until it has a change, or an error that no repeat can cure.
func (w *Polls) run(ctx context.Context, p *poll) {
	for failures := 0; ctx.Err() == nil; {
		p.change, p.err = w.request(ctx, p)
		if p.err == nil && p.change.Seq < p.after && w.durable {
			p.err = w.behind(ctx, p)
		}
		if p.err == nil && p.change.Seq != p.after || IsFinal(p.err) {
			break
		}
		w.mu.Lock()
		p.problem = p.err
		if failures == 0 {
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
func (w *Polls) request(ctx context.Context, p *poll) (message.Change, error) {
	m := message.Message{Method: message.WatchPrefix + p.view, Arg: message.Encode(message.WatchRequests, message.WatchRequest{After: p.after, Arg: []byte(p.arg)}), Caller: []byte(p.caller)}
	data, err := w.Ask(ctx, p.id, m)
	if err == nil && len(data) == 0 {
		return message.Change{Seq: p.after}, nil
	} else if err != nil {
		return message.Change{}, err
	}
	c, _, err := message.Changes.Decode(data)
	return c, err
}

// Ask sends a request that the entity may keep. If it returns neither data nor an error, the
// request must be repeated. Live connections use it too.
func (w *Polls) Ask(ctx context.Context, id string, m message.Message) ([]byte, error) {
	request, cancel := context.WithCancel(ctx)
	defer cancel()
	defer w.track(request, id, cancel)()
	data, err := actor.AskWithin(request, w.ref(id), m, w.wait+spec.DefaultTimeout)
	if request.Err() != nil {
		return nil, nil // the home has changed, or the caller has gone
	}
	return data, err
}

// behind returns the error for an answer with a lower sequence number than the cursor. The store
// shows whether the cursor is wrong, which is final, or the answer has come from an owner that has
// been replaced.
func (w *Polls) behind(ctx context.Context, p *poll) error {
	ctx, cancel := context.WithTimeout(ctx, spec.DefaultTimeout)
	defer cancel()
	query := driver.Query{Entity: store.EntityKey(p.id), After: p.after, Limit: 1, Snapshot: true}
	stored, err := w.node.Store().Load(ctx, driver.TypeID{Cluster: w.node.Name(), Type: w.typ}, []driver.Query{query})
	switch {
	case err != nil:
		return err
	case max(stored[0].Head, stored[0].Floor) < p.after:
		return fmt.Errorf("%w: it is %d, and the entity is at %d", callerr.ErrCursor, p.after, stored[0].Head)
	}
	return fmt.Errorf("the entity's host answers with sequence number %d, but %d is stored", p.change.Seq, stored[0].Head)
}

// IsFinal reports whether a request would fail again, whatever happens in the cluster.
func IsFinal(err error) bool {
	return errtree.IsAny(err,
		callerr.ErrCursor, callerr.ErrNotDurable, callerr.ErrViewChanged, persist.ErrUnreadable, transport.ErrTooLarge,
		shard.ErrEnded, shard.ErrNoID, shard.ErrLongID, shard.ErrShardNumber, shard.ErrDisagree,
	)
}

// track has a request cancelled when its shard's home changes.
func (w *Polls) track(request context.Context, id string, cancel context.CancelFunc) (untrack func()) {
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

// checkHomes cancels the requests to each shard that has moved. It runs as long as there are
// requests.
func (w *Polls) checkHomes() {
	for more := true; more; {
		if elapsed := wake.Pause(w.node.Done(), CheckHomesEvery); !elapsed {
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

// Waits reports the polls whose requests keep failing.
func (w *Polls) Waits() []troupe.Wait {
	w.mu.Lock()
	defer w.mu.Unlock()
	var oldest *poll
	readers := 0
	for _, p := range w.polls {
		if p.problem != nil && time.Since(p.since) > overdue {
			readers += p.readers
			if oldest == nil || p.since.Before(oldest.since) {
				oldest = p
			}
		}
	}
	if oldest == nil {
		return nil
	}
	about := member.About{Type: w.typ, ID: oldest.id, Held: readers}
	return []troupe.Wait{{What: WaitKind, About: about, Since: oldest.since, Why: fmt.Sprintf("%d watches of type %q get no updates; the first is of %s: %s",
		readers, w.typ, printable.Quote(oldest.id), printable.Text(oldest.problem.Error()))}}
}
