package driver

import (
	"crypto/sha256"
	"encoding/binary"
)

// An Isolator is a store.Store whose CommitAll applies a whole batch or nothing, and checks [Batch.Reads]. With one, transactions
// can depend on indexes, share a lock, and follow each other without waiting for a commit.
type Isolator interface {
	// Isolates is false for a wrapper around a store that is no Isolator.
	Isolates() bool
}

// An IndexRead is a page of [Indexer.IndexRows] on which a transaction depends. Its write is refused with store.ErrAborted
// unless the range has the same rows just before the batch. No other commit may change them between that check and the batch.
type IndexRead struct {
	Write  int // an index of Batch.Writes
	Type   string
	Range  IndexRange
	Digest string // see DigestRows
}

// DigestRows returns the SHA-256 of each row's key, entity and value in turn. Each follows its length, in four bytes, big-endian.
func DigestRows(rows []IndexRow) string {
	var all []byte
	for _, row := range rows {
		for _, field := range [...]string{row.Key, row.Entity, string(row.Value)} {
			all = append(binary.BigEndian.AppendUint32(all, uint32(len(field))), field...)
		}
	}
	sum := sha256.Sum256(all)
	return string(sum[:])
}
