// Package live keeps cluster-wide totals in replicated counters, and notifies browsers of changes
// through a topic per chat.
//
//	GET /stats             {"messages":N,"jokes":N}
//	GET /events?chat=NAME  server-sent events: "stats" with the totals, "chat" when the chat changes
package live

import (
	"context"
	"errors"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/examples/dadbot/audit"
	"github.com/troupe-go/troupe/replica"
	"github.com/troupe-go/troupe/topic"
)

// Stats are the totals since the cluster started.
type Stats struct {
	Messages uint64 `json:"messages"` // accepted by an edge, including repeats
	Jokes    uint64 `json:"jokes"`
}

type totals = crdt.ORMap[audit.Kind, crdt.GCounter]

func statsOf(t totals) Stats {
	messages, _ := t.Get(audit.Accepted)
	jokes, _ := t.Get(audit.Joke)
	return Stats{messages.Value(), jokes.Value()}
}

// A Feed is one node's source of totals and notifications.
type Feed struct {
	node    *troupe.Node
	totals  *replica.Key[totals]
	streams chan struct{} // a semaphore
}

// Open returns the feed of a node.
func Open(n *troupe.Node) (*Feed, error) {
	key, err := replica.Open[totals](n, "dadbot/stats")
	if err != nil {
		return nil, err
	}
	return &Feed{n, key, make(chan struct{}, maxStreams)}, nil
}

func (f *Feed) changes(chat string) (*topic.Topic[audit.Kind], error) {
	return topic.Open[audit.Kind](f.node, "dadbot/chat/"+strings.TrimPrefix(chat, "#"))
}

// Record is an [audit.Recorder]. It does not wait for other nodes.
func (f *Feed) Record(e audit.Event) {
	if err := errors.Join(f.count(e), f.publish(e)); err != nil && !errors.Is(err, troupe.ErrEnding) {
		f.node.Log().Warn("cannot update the live feed", "chat", e.Chat, "error", err)
	}
}

func (f *Feed) count(e audit.Event) error {
	if e.Event != audit.Accepted && e.Event != audit.Joke {
		return nil
	}
	return f.totals.Update(context.Background(), replica.Local, func(w *crdt.Writer, t totals) totals {
		return t.Update(w, e.Event, func(c crdt.GCounter) crdt.GCounter { return c.Add(w, 1) })
	})
}

func (f *Feed) publish(e audit.Event) error {
	if e.Event == audit.Accepted {
		return nil // the chat changes when its Dad hears the message
	}
	changes, err := f.changes(e.Chat)
	if err != nil {
		return err
	}
	return changes.Publish(e.Event)
}
