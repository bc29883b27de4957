package client

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
)

// A Subscription handles one kind of a socket's frames; see [Open].
type Subscription struct {
	topic  topic
	handle func(s *Socket, value []byte) error
}

// A topic has one field set.
type topic struct {
	Push, View string
	Reset      bool
}

// OnPush calls f with each push of a name.
func OnPush[V any](name string, f func(*Socket, V)) Subscription {
	return subscribe(topic{Push: name}, f)
}

// OnView calls f with the result of a watched view, for each connection and after each change. A slow f skips to the latest.
func OnView[V any](name string, f func(*Socket, V)) Subscription {
	return subscribe(topic{View: name}, f)
}

// OnReset calls f when pushes may be missing. Each connection begins with a reset.
func OnReset(f func(*Socket)) Subscription {
	return Subscription{topic{Reset: true}, func(s *Socket, _ []byte) error {
		f(s)
		return nil
	}}
}

func subscribe[V any](t topic, f func(*Socket, V)) Subscription {
	return Subscription{t, func(s *Socket, data []byte) error {
		var value V
		if err := json.Unmarshal(data, &value); err != nil {
			return fmt.Errorf("a value of %q cannot be decoded: %w", t.Push+t.View, err)
		}
		f(s, value)
		return nil
	}}
}

// An eventQueue lets a socket read answers and pings while a subscription runs.
type eventQueue struct {
	subscriptions map[topic][]Subscription
	ready         chan struct{} // of capacity 1; closed after the last frame

	mu     sync.Mutex
	frames []frame // with at most one of each view
	bytes  int
}

func newEventQueue(all []Subscription) *eventQueue {
	q := &eventQueue{subscriptions: map[topic][]Subscription{}, ready: make(chan struct{}, 1)}
	for _, s := range all {
		q.subscriptions[s.topic] = append(q.subscriptions[s.topic], s)
	}
	delete(q.subscriptions, topic{})
	return q
}

// queuedBytes is what a frame counts for in its queue.
func (f *frame) queuedBytes() int {
	const overhead = 128
	if f.View != "" {
		return 0
	}
	return overhead + len(f.Value)
}

func (q *eventQueue) add(f frame) {
	if q.subscriptions[f.topic] == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes+f.queuedBytes() > maxSocketBytes {
		reset := frame{topic: topic{Reset: true}}
		views := slices.DeleteFunc(q.frames, func(old frame) bool { return old.View == "" })
		q.frames, q.bytes = append(views, reset), reset.queuedBytes()
	}
	if i := q.indexOfView(f.View); i >= 0 {
		q.frames[i] = f
		return
	}
	q.frames = append(q.frames, f)
	q.bytes += f.queuedBytes()
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

func (q *eventQueue) indexOfView(name string) int {
	if name == "" {
		return -1
	}
	return slices.IndexFunc(q.frames, func(f frame) bool { return f.View == name })
}

func (q *eventQueue) next() (f frame, found bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.frames) == 0 {
		return f, false
	}
	f, q.frames[0] = q.frames[0], frame{}
	q.frames = q.frames[1:]
	q.bytes -= f.queuedBytes()
	return f, true
}

// run calls the subscriptions until ready is closed, but none after ctx has ended.
func (q *eventQueue) run(ctx context.Context, s *Socket, fail func(error)) {
	for range q.ready {
		for f, found := q.next(); found && ctx.Err() == nil; f, found = q.next() {
			for _, subscription := range q.subscriptions[f.topic] {
				if err := subscription.handle(s, f.Value); err != nil {
					fail(err)
				}
			}
		}
	}
}
