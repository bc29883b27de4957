package cassandra

import (
	"bytes"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	outboxPart = "outbox"
	// outboxRowMessages is small enough to relay within a commit's timeout, so that every retry advances.
	outboxRowMessages = 128
)

// An outboxRow is part of what a commit has left to do in other partitions. Any node may do that, any
// number of times. The rows of an outbox are relayed and deleted in order.
type outboxRow struct {
	Messages []message `json:"messages,omitempty"`
	feedUpdate

	from   partition
	outbox cql.Span
	number int64
}

type feedUpdate struct {
	Shard  string   `json:"shard,omitzero"`
	Events []event  `json:"events,omitempty"`
	Pruned cql.Span `json:"pruned,omitzero"`

	Former []hint.PrunedEvents `json:"former,omitempty"` // see mailHeader
}

// prunedByFeed divides the pruned events among the feeds that have them. head is that of the entity's own feed.
func (u feedUpdate) prunedByFeed(head int64) (all []hint.PrunedEvents) {
	rest := u.Pruned
	for _, feed := range append(slices.Clip(u.Former), hint.PrunedEvents{Shard: u.Shard, Head: head, Seqs: u.Pruned}) {
		feed.Seqs = cql.Span{First: rest.First, Last: min(feed.Seqs.Last, rest.Last)}
		if feed.Seqs.First <= feed.Seqs.Last {
			all = append(all, feed)
			rest.First = feed.Seqs.Last + 1
		}
	}
	return all
}

func (u feedUpdate) empty() bool { return len(u.Events) == 0 && u.Pruned == cql.Span{} }

// An outboxID names an outbox within its cluster.
type outboxID struct {
	Type string   `json:"type"`
	Key  string   `json:"key"`
	Rows cql.Span `json:"rows"`
}

// outboxRows puts the events after the messages, because a projection's handler may send messages too.
func outboxRows(messages []message, u feedUpdate) (rows []outboxRow) {
	for _, run := range cql.Chunks(messages, outboxRowMessages, driver.PageBytes, message.size) {
		rows = append(rows, outboxRow{Messages: run})
	}
	if u.empty() {
		return rows
	}
	if len(rows) == 0 {
		rows = append(rows, outboxRow{})
	}
	for i, run := range cql.Chunks(u.Events, driver.MaxPage, driver.PageBytes, event.size) {
		if i > 0 {
			rows = append(rows, outboxRow{})
		}
		rows[len(rows)-1].feedUpdate = feedUpdate{Shard: u.Shard, Events: run}
	}
	last := &rows[len(rows)-1]
	last.Shard, last.Pruned, last.Former = u.Shard, u.Pruned, u.Former
	return rows
}

func (r outboxRow) size() int { return group{messages: r.Messages, events: r.Events}.size() }

func (r outboxRow) token() token { return token{shortHash(r.from.Args(r.number)...), r.number} }

// barrier returns the outbox that the recipients must wait for. Otherwise one recipient's reaction could
// overtake the message to another. It is zero if one append delivers all messages.
func (r outboxRow) barrier() outboxID {
	toOther := func(m message) bool {
		return m.Type != r.Messages[0].Type || !bytes.Equal(m.Entity, r.Messages[0].Entity)
	}
	if r.outbox.First == r.outbox.Last && !slices.ContainsFunc(r.Messages, toOther) {
		return outboxID{}
	}
	return outboxID{r.from.Ring.Type, r.from.ID, r.outbox}
}

// deletion needs no transaction. Its range covers no later row, so its timestamp can be ahead of the
// servers' clocks, which have stamped the row.
func (r outboxRow) deletion(now time.Time) cql.PlainWrite {
	return cql.Plain(5, `DELETE FROM `+r.from.db.Records+` USING TIMESTAMP ?`+cql.InPartition+` AND part = 'outbox' AND key = '' AND seq <= ?`,
		append([]any{now.Add(24 * time.Hour).UnixMicro()}, r.from.Args(r.number)...)...)
}
