package host

import "github.com/troupe-go/troupe/shard/internal/limit"

// limiters bound the number or the size of a type's entities, and passivate some to stay below that.
type limiters []*limit.Limiter

// A limitEntry is an entity's entry with one limiter, linked to that with the next.
type limitEntry struct {
	limit.Entry
	next *limitEntry
}

// entriesOf makes the entries of a new entity. They are nil if it is under no limit.
func (ls limiters) entriesOf(e *Entity) (first *limitEntry) {
	e.uses.Start(ls)
	for range ls {
		first = &limitEntry{Entry: limit.Entry{Value: (*resident)(e), Hash: e.hash}, next: first}
	}
	return first
}

// each yields the limiters with an entity's entries.
func (ls limiters) each(e *Entity) func(yield func(*limit.Limiter, *limit.Entry) bool) {
	return func(yield func(*limit.Limiter, *limit.Entry) bool) {
		entry := e.limits
		for i := 0; i < len(ls) && yield(ls[i], &entry.Entry); i++ {
			entry = entry.next
		}
	}
}

// enter takes in an entity with its new incarnation.
func (ls limiters) enter(e *Entity) {
	for l, entry := range ls.each(e) {
		l.Enter(entry)
	}
}

// leave releases an entity whose incarnation has ended.
func (ls limiters) leave(e *Entity) {
	for l, entry := range ls.each(e) {
		l.Leave(entry)
	}
}

// Resize records the size that an entity reports. It runs on the entity.
func (e *Entity) Resize(bytes int64) {
	r := e.host.registry
	for l, entry := range limiters(r.Limiters).each(e) {
		l.Resize(entry, max(bytes, 0))
	}
}

// A resident is an entity as a [limit.Resident].
type resident Entity

// Retire passivates the entity if it is idle. By the time that the limiters hear of that, the
// incarnation may have ended and the next one have entered, which must stay.
func (res *resident) Retire() bool {
	e := (*Entity)(res)
	r, cell := e.host.registry, e.Cell()
	if !r.actors.Retire(cell) {
		return false
	}
	for l, entry := range limiters(r.Limiters).each(e) {
		l.Retiring(entry, func() bool { return e.Cell() == cell })
	}
	return true
}

func (res *resident) LastUse() int64 { return (*Entity)(res).Cell().IdleSince().UnixNano() }

func (res *resident) UsesFor(s limit.Share) uint32 { return res.uses.Take(s) }
