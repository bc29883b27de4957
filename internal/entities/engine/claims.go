package engine

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/store/driver"
)

// A Read is a page of an index on which a transaction depends.
type Read struct {
	driver.IndexRead
	Entities []string // of its rows, unless Large is set
	Large    bool
}

// mayChangeWith reports whether a write could give the page other rows.
func (r *Read) mayChangeWith(w *driver.Write) bool {
	inRange := func(key string) bool { return r.Range.From <= key && key <= r.Range.To }
	return w.Ownership.Shard.Type == r.Type && slices.ContainsFunc(w.Entries, func(e driver.IndexEntries) bool {
		return e.Index == r.Range.Index && (r.Large || slices.Contains(r.Entities, w.Entity) || slices.ContainsFunc(e.Keys, inRange))
	})
}

// indexChanges are the writes with index entries that precede a transaction within one batch.
type indexChanges []*driver.Write

func (all *indexChanges) add(w *driver.Write) {
	if len(w.Entries) > 0 {
		*all = append(*all, w)
	}
}

func (all *indexChanges) mayOutdate(reads []Read) bool {
	return slices.ContainsFunc(reads, func(r Read) bool { return slices.ContainsFunc(*all, r.mayChangeWith) })
}

// claims has what the commits of a batch use. The store checks them all against the state before the batch, so none may depend
// on an earlier one. Of two writes that want one key, the second would be refused even if the first then failed.
type claims struct {
	entities map[entityName]*driver.Write // nil if no commit is a transaction
	keys     map[[3]string]bool
	indexed  indexChanges // of transactions
}

// add reports false if a commit cannot join the batch.
func (all *claims) add(c *commit) (fits bool) {
	fits = !all.indexed.mayOutdate(c.reads)
	for w := range c.writes {
		if all.entities != nil {
			earlier := all.entities[nameOf(w)]
			fits = fits && (earlier == nil || confirmSame(earlier, w))
			all.entities[nameOf(w)] = w
			all.indexed.add(w)
		}
		for _, key := range w.UniqueKeys() {
			name := [3]string{w.Ownership.Shard.Type, key.Index, key.Key}
			fits = fits && !all.keys[name]
			all.keys[name] = true
		}
	}
	return fits
}

// confirmSame reports whether one of two writes to an entity can stand for both.
func confirmSame(a, b *driver.Write) bool {
	return onlyConfirms(a) && onlyConfirms(b) && a.Ownership == b.Ownership && a.After == b.After && a.EmptyInbox == b.EmptyInbox
}

// compatible returns how many of the first commits can share a batch.
func compatible(commits []*commit) int {
	all := claims{keys: map[[3]string]bool{}}
	if slices.ContainsFunc(commits, (*commit).isTransaction) {
		all.entities = map[entityName]*driver.Write{}
	}
	for i, c := range commits {
		fits := all.add(c)
		if !fits || c.optional != commits[0].optional { // a snapshot that the store cannot hold must not delay other writes
			return max(i, 1)
		}
	}
	return len(commits)
}

// A batchRoom admits transactions to a batch until one does not fit.
type batchRoom struct {
	claims       claims
	count, bytes int
	closed       bool
}

func newBatchRoom() *batchRoom {
	return &batchRoom{claims: claims{entities: map[entityName]*driver.Write{}, keys: map[[3]string]bool{}}}
}

// admit always accepts the first transaction.
func (r *batchRoom) admit(c *commit) bool {
	if r.closed {
		return false
	}
	fits, isFirst := r.claims.add(c), r.count == 0
	r.count, r.bytes = r.count+1, r.bytes+c.bytes
	r.closed = !fits || r.count == batch.MaxItems || r.bytes >= batch.MaxBytes
	return fits || isFirst
}

// fill adds the writes and reads of compatible commits to a batch. The holders of a shared lock confirm their entity once.
func fill(b *driver.Batch, commits []*commit) {
	size := len(commits)
	for _, c := range commits {
		size += len(c.others)
	}
	b.Writes = make([]driver.Write, 0, size)
	confirmed := map[entityName]*driver.Write{}
	for _, c := range commits {
		for _, r := range c.reads {
			r.Write = len(b.Writes)
			b.Reads = append(b.Reads, r.IndexRead)
		}
		b.Writes = append(b.Writes, c.ownWrite())
		for i := range c.others {
			w := &c.others[i]
			if earlier := confirmed[nameOf(w)]; earlier == nil || !confirmSame(earlier, w) {
				b.Writes = append(b.Writes, *w)
			}
			if onlyConfirms(w) {
				confirmed[nameOf(w)] = w
			}
		}
	}
}
