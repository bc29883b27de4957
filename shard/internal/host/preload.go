package host

import (
	"hash/maphash"

	"github.com/troupe-go/troupe/internal/basics/cell"
)

// PreloadSize is the number of entities that [Registry.Preload] takes at most.
const PreloadSize = 16

// Preload reads the memory that messages to some entities are about to need, and has no other effect.
//
// A node has too many entities to keep them in its cache, and each step from an ID to its mailbox needs
// the result of the one before. Taking each step for several entities at once lets the processor wait
// for their memory together.
func (r *Registry) Preload(ids [][]byte) {
	var (
		hashes   [PreloadSize]uint64
		entities [PreloadSize]*Entity
		cells    [PreloadSize]*cell.Core
		read     uint32
	)
	for i, id := range ids {
		hashes[i] = maphash.Bytes(r.active.seed, id)
	}
	for i := range ids {
		entities[i] = r.active.guess(hashes[i])
	}
	for i, e := range entities[:len(ids)] {
		if e != nil && e.id != "" {
			read += uint32(e.id[0]) + e.host.state.Load() + uint32(e.host.Shard)
			cells[i] = e.latest.Load()
		}
	}
	for _, c := range cells[:len(ids)] {
		if c != nil {
			read += c.Preload()
		}
	}
	keep(read)
}

// keep stops the compiler from removing the reads that have produced a value.
//
//go:noinline
func keep(uint32) {}
