package host

import (
	"hash/maphash"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/troupe-go/troupe/internal/basics/cell"
)

// A directory finds a type's active entities by ID. Lookups take no lock and rarely write, so
// senders on different cores do not contend. A lookup may miss an entity that was just added or
// find one that was just removed; under the shard's lock it is exact.
//
// It is a hash table with linear probing and one pointer per bucket. Removal leaves a tombstone, so
// entries never move within a table. The table is partitioned so that growing copies little at a
// time. A small cache keyed by the address of the ID string lets a reused ref skip hashing.
type directory struct {
	seed  maphash.Seed
	short [shortcuts]place
	grave *Entity // marks a removed entry; it has no ID
	parts [directoryParts]part
}

type part struct {
	table atomic.Pointer[[]place] // nil while empty; the length is a power of two
	mu    sync.Mutex              // of writers
	live  int
	used  int // live ones and graves: never all places, so that every search ends
}

type place = atomic.Pointer[Entity]

const (
	directoryBits  = 8
	directoryParts = 1 << directoryBits
	minPlaces      = 4

	shortcuts    = 1024
	shortcutOdds = 8 // one in so many searches makes a shortcut
)

func (d *directory) init() {
	d.seed = maphash.MakeSeed()
	d.grave = &Entity{host: new(Host)} // never open
}

// mailbox returns an active entity and, if it accepts messages directly, its cell.
func (d *directory) mailbox(id string) (*Entity, *cell.Core) {
	short := d.shortcut(id)
	if e := short.Load(); e != nil && same(e.id, id) {
		if cell := e.mailbox(); cell != nil {
			return e, cell
		}
	}
	e := d.find(id)
	if e == nil {
		return nil, nil
	}
	cell := e.mailbox()
	if cell != nil && same(e.id, id) && rand.Uint32N(shortcutOdds) == 0 {
		short.Store(e)
	}
	return e, cell
}

// same reports whether two strings are one in memory.
func same(a, b string) bool { return unsafe.StringData(a) == unsafe.StringData(b) && len(a) == len(b) }

func (d *directory) shortcut(id string) *place {
	at := uintptr(unsafe.Pointer(unsafe.StringData(id)))
	return &d.short[(at>>4^at>>14)%shortcuts]
}

func (d *directory) find(id string) *Entity {
	h := maphash.String(d.seed, id)
	t := d.parts[h>>(64-directoryBits)].table.Load()
	if t == nil {
		return nil
	}
	places := *t
	for i := uint32(h); ; i++ {
		e := places[i&uint32(len(places)-1)].Load()
		if e == nil || e.hash == uint32(h) && e.id == id {
			return e
		}
	}
}

// guess returns the first entity with a hash, or nil.
func (d *directory) guess(h uint64) *Entity {
	t := d.parts[h>>(64-directoryBits)].table.Load()
	if t == nil {
		return nil
	}
	places := *t
	for i := uint32(h); ; i++ {
		if e := places[i&uint32(len(places)-1)].Load(); e == nil || e.hash == uint32(h) {
			return e
		}
	}
}

// add puts e in; there must be none with its id.
func (d *directory) add(e *Entity) {
	h := maphash.String(d.seed, e.id)
	e.hash = uint32(h)
	p := &d.parts[h>>(64-directoryBits)]
	p.mu.Lock()
	defer p.mu.Unlock()
	insert(p.roomy(d.grave), e)
	p.live++
	p.used++
}

func insert(places []place, e *Entity) {
	for i := e.hash; ; i++ {
		if at := &places[i&uint32(len(places)-1)]; at.Load() == nil {
			at.Store(e)
			return
		}
	}
}

// roomy returns a table in which at least a quarter of the places stays free when
// one more is taken. Readers of the old one find what was in it, and miss what
// comes later.
func (p *part) roomy(grave *Entity) []place {
	var old []place
	if t := p.table.Load(); t != nil {
		old = *t
	}
	if 4*(p.used+1) <= 3*len(old) {
		return old
	}
	size := minPlaces
	for size < 2*(p.live+1) {
		size *= 2
	}
	next := make([]place, size)
	for i := range old {
		if e := old[i].Load(); e != nil && e != grave {
			insert(next, e)
		}
	}
	p.used = p.live
	p.table.Store(&next)
	return next
}

// remove takes e out, if it is in.
func (d *directory) remove(e *Entity) {
	h := maphash.String(d.seed, e.id)
	p := &d.parts[h>>(64-directoryBits)]
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.table.Load()
	if t == nil {
		return
	}
	places := *t
	for i := uint32(h); ; i++ {
		switch at := &places[i&uint32(len(places)-1)]; at.Load() {
		case nil:
			return
		case e:
			at.Store(d.grave)
			d.shortcut(e.id).CompareAndSwap(e, nil)
			if p.live--; p.live == 0 {
				p.used = 0
				p.table.Store(nil)
			}
			return
		}
	}
}
