package gateway

import (
	"bytes"
	"context"
	"fmt"
	"reflect"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/wire"
)

const (
	viewEvery = 50 * time.Millisecond
	// afterDeletion is how long a feed waits before it reads a deleted entity. Meanwhile its sockets get their last
	// pushes and close, except for one that has connected just after the deletion.
	afterDeletion = time.Second
)

// A socketView is one watched view of one socket.
type socketView struct {
	socket *socket
	op     *socketOperation
	feed   *feed                  // only open, renew and finish use it, which never overlap
	latest atomic.Pointer[[]byte] // the feed sets it
	sent   []byte                 // belongs to the writer
}

// A feed watches a view of one entity, and encodes each result once for all its sockets. That of a personal view has
// one socket, so that the view admits each by the current state.
type feed struct {
	api    *API
	route  *socketRoute
	key    feedKey
	op     *socketOperation
	caller []byte // encoded
	cancel context.CancelFunc
	begun  chan struct{} // closed when the first result is published
	runs   sync.WaitGroup

	mu    sync.Mutex
	views map[*socketView]struct{}
	frame *[]byte // only publish changes it
}

type feedKey struct {
	client   any
	id, view string
}

// feeds has the feeds that a new socket can join.
type feeds struct {
	mu     sync.Mutex // is locked before that of a feed
	shared map[feedKey]*feed
}

func (v *socketView) key() feedKey {
	return feedKey{v.socket.route.socket.client, v.socket.id, v.op.Name}
}

func (v *socketView) subscribe(caller context.Context) {
	all := &v.socket.api.feeds
	all.mu.Lock()
	defer all.mu.Unlock()
	v.feed = all.shared[v.key()]
	switch {
	case v.op.Personal:
		v.feed = startFeed(caller, v)
	case v.feed == nil:
		v.feed = startFeed(context.Background(), v)
		all.shared[v.key()] = v.feed
	default:
		v.feed.mu.Lock()
		defer v.feed.mu.Unlock()
		v.feed.views[v] = struct{}{}
		v.latest.Store(v.feed.frame)
	}
}

// unsubscribe ends the feed with its last socket.
func (v *socketView) unsubscribe() {
	f, all := v.feed, &v.socket.api.feeds
	all.mu.Lock()
	f.mu.Lock()
	delete(f.views, v)
	last := len(f.views) == 0
	f.mu.Unlock()
	if last && all.shared[f.key] == f {
		delete(all.shared, f.key)
	}
	all.mu.Unlock()
	if last {
		f.cancel()
		f.runs.Wait()
	}
}

// retire keeps new sockets from the feeds of one whose entity was deleted. They may not have heard of that yet.
func (all *feeds) retire(s *socket) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, o := range s.route.socket.watched {
		delete(all.shared, feedKey{s.route.socket.client, s.id, o.Name})
	}
}

func (all *feeds) remove(f *feed) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.shared[f.key] == f {
		delete(all.shared, f.key)
	}
}

func startFeed(ctx context.Context, first *socketView) *feed {
	f := &feed{
		api: first.socket.api, route: first.socket.route.socket, key: first.key(), op: first.op, caller: extension.CallerOf(ctx),
		begun: make(chan struct{}), views: map[*socketView]struct{}{first: {}},
	}
	ctx, f.cancel = context.WithCancel(ctx)
	f.runs.Go(func() { f.fail(f.follow(ctx)) })
	return f
}

// follow publishes results until the first error.
func (f *feed) follow(ctx context.Context) (failure error) {
	defer func() {
		p := recover()
		if p != nil { // in a type's own encoder or decoder
			failure = fmt.Errorf("%w: %v\n%s", entity.ErrViewPanicked, p, debug.Stack())
		}
	}()
	first := true
	f.op.Watch(ctx, f.key.id, func(u live.Update, err error) bool {
		if u.Deleted {
			u.Value, err = f.readDeleted(ctx, first)
		}
		if err == nil {
			err = f.publish(ctx, u.Value)
		}
		if err == nil {
			f.pauseAfterResult(ctx)
		}
		first, failure = false, err
		return err == nil
	})
	return failure
}

// pauseAfterResult never slows a small view down, which costs little however many sockets join.
func (f *feed) pauseAfterResult(ctx context.Context) {
	const small = 512 // bytes
	if len(*f.frame) <= small {
		wake.Sleep(ctx, viewEvery)
		return
	}
	f.api.joins.pauseView(ctx, entityKey{f.key.client, f.key.id})
}

// readDeleted calls the view, because a watch has no result for a deleted entity.
func (f *feed) readDeleted(ctx context.Context, first bool) (any, error) {
	if !first {
		f.api.feeds.remove(f)
		wake.Sleep(ctx, afterDeletion)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, f.api.Timeout)
	defer cancel()
	return f.op.Call(ctx, nil, f.key.id, reflect.New(f.op.Argument).Interface())
}

func (f *feed) publish(ctx context.Context, value any) error {
	frame, err := valueFrame("view", f.op.Name, value)
	if err != nil {
		return fmt.Errorf("%w: the view %s as JSON: %w", wire.ErrUnencodable, f.op.Name, err)
	}
	if f.frame != nil && bytes.Equal(*f.frame, frame) {
		return nil
	}
	if f.route.Admits { // the result must not overtake the closure of a socket
		if err := f.route.Sync(ctx, f.key.id); err != nil {
			return err
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.frame == nil {
		defer close(f.begun)
	}
	f.frame = &frame
	for v := range f.views {
		v.latest.Store(f.frame)
		v.socket.wake()
	}
	return nil
}

// fail closes the feed's sockets.
func (f *feed) fail(err error) {
	f.api.feeds.remove(f)
	f.mu.Lock()
	defer f.mu.Unlock()
	for v := range f.views {
		v.socket.closeAfterPushes(err)
	}
}
