package cassandra

import (
	"slices"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// A write is staged if its events and its outbox exceed these limits.
const (
	stageRows  = 2000
	stageBytes = 2 << 20
)

// staging is the progress of a write that is too large for one transaction. Its events and outbox rows are
// stored in pieces, beyond the numbers in the headers, where no reader looks. The last transaction moves
// those numbers. A repetition of the write continues at the next piece.
type staging struct {
	Digest  string `json:"digest"`
	Commits int64  `json:"commits"` // of the header, which a Store raises without clearing this
	Pieces  int    `json:"pieces"`
	Outbox  int64  `json:"outbox,omitzero"` // the number of the first row
}

// A piece is the rows of one staging transaction.
type piece struct {
	events []driver.Record
	outbox []outboxRow
}

// piecesOf returns nil for a write that needs no staging. pruned is the last event that needs no row.
func piecesOf(events []driver.Record, pruned int64, outbox []outboxRow) (pieces []piece) {
	if len(events) <= stageRows && cql.Sum(events, recordSize)+cql.Sum(outbox, outboxRow.size) <= 2*stageBytes {
		return nil
	}
	kept := slices.DeleteFunc(slices.Clone(events), func(r driver.Record) bool { return r.Seq <= pruned })
	for _, run := range cql.Chunks(kept, stageRows, stageBytes, recordSize) {
		pieces = append(pieces, piece{events: run})
	}
	for _, run := range cql.Chunks(outbox, stageRows, stageBytes, outboxRow.size) {
		pieces = append(pieces, piece{outbox: run})
	}
	return pieces
}

// stage makes t store the piece.
func (p piece) stage(t *mutation, digest string) {
	s := &t.mail.Staged
	t.owner, s.Digest, s.Commits, s.Pieces = true, digest, t.header.Commits, s.Pieces+1
	if len(p.outbox) > 0 {
		s.Outbox = p.outbox[0].outbox.First
	}
	p.store(t)
}

func (p piece) store(t *mutation) {
	for _, r := range p.events {
		if r.Seq > t.header.Pruned {
			t.changes = append(t.changes, t.Insert(eventPart, cql.Row{Record: r}))
		}
	}
	t.storeOutbox(p.outbox)
}
