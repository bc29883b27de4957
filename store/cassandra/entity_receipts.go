package cassandra

import (
	"context"
	"slices"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// Limits of one transaction that appends to an inbox or a feed.
const (
	appendGroups = 128
	appendBytes  = 1 << 20
)

// A group is messages for one inbox, or events for one feed, that must be appended once.
type group struct {
	token    token
	messages []message
	events   []event
}

func (g group) size() int { return cql.Sum(g.messages, message.size) + cql.Sum(g.events, event.size) }

// A token identifies a group.
type token struct {
	Name string `json:"name"`
	Born int64  `json:"born"` // any number that is the same in each repetition; a time saves reads
}

// receipts deduplicate the appends to a partition. The tokens of the last one are here. The next one
// first copies them to troupe_receipts.
type receipts struct {
	Last   []token `json:"last,omitempty"`
	Copied int64   `json:"copied,omitzero"` // the highest Born among the copied tokens
}

func receiptKey(p partition, t token) string { return shortHash(p.Args(t.Name)...) }

// missing returns the groups that were not appended.
func (r *receipts) missing(ctx context.Context, p partition, groups []group) (rest []group, err error) {
	const keysPerRead = 20
	rest = slices.DeleteFunc(slices.Clone(groups), func(g group) bool { return slices.Contains(r.Last, g.token) })
	var doubtful []string
	for _, g := range rest {
		if g.token.Born <= r.Copied {
			doubtful = append(doubtful, receiptKey(p, g.token))
		}
	}
	pages, err := cql.MapAll(slices.Collect(slices.Chunk(doubtful, keysPerRead)), func(keys []string) (found []string, _ error) {
		it := p.db.Session.Query(`SELECT receipt FROM `+p.db.Prefix+`receipts WHERE receipt IN ?`, keys).PageSize(0).IterContext(ctx)
		for key := ""; it.Scan(&key); {
			found = append(found, key)
		}
		return found, cql.Unknown(it.Close())
	})
	copied := slices.Concat(pages...)
	return slices.DeleteFunc(rest, func(g group) bool { return slices.Contains(copied, receiptKey(p, g.token)) }), err
}

// record notes an append, and returns the writes that must precede its transaction.
func (r *receipts) record(p partition, groups []group) (before []cql.PlainWrite) {
	for _, t := range r.Last {
		r.Copied = max(r.Copied, t.Born)
		before = append(before, cql.Plain(1, `INSERT INTO `+p.db.Prefix+`receipts (receipt) VALUES (?) USING TTL ?`, receiptKey(p, t), cql.Seconds(driver.WriterTTL)))
	}
	r.Last = nil
	for _, g := range groups {
		r.Last = append(r.Last, g.token)
	}
	return before
}
