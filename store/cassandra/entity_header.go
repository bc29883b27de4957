package cassandra

import (
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// The parts of an entity's partition.
const (
	eventPart    = "event"
	resultPart   = "result"
	snapshotPart = "snapshot"
	receiptPart  = "receipt"
)

const (
	// Events and results move to the archive when a partition has this many.
	archiveRows  = 512
	archiveBytes = 4 << 20

	// Below the limits of the protocol and the default max_mutation_size.
	maxWriteRows  = 60_000
	maxWriteBytes = 15 << 20
)

// An entityHeader describes an entity's partition. Events above Pruned exist: up to Archived in the
// archive, and up to Last here.
type entityHeader struct {
	Epoch    driver.Epoch `json:"epoch"`
	Commits  int64        `json:"commits,omitzero"`
	Last     int64        `json:"last,omitzero"`
	Archived int64        `json:"archived,omitzero"`
	Pruned   int64        `json:"pruned,omitzero"`
	Sweep    [2]int64     `json:"sweep,omitzero"` // the first and last pruned event that may still be archived
	Snapshot int64        `json:"snapshot,omitzero"`
	Origin   int64        `json:"origin,omitzero"`

	Rows       int  `json:"rows,omitzero"` // written since the last move to the archive
	Bytes      int  `json:"bytes,omitzero"`
	Largest    int  `json:"largest,omitzero"` // bytes of an event
	HasArchive bool `json:"has_archive,omitzero"`

	// The last write. That of an earlier writer is in a receipt row.
	Writer string `json:"writer,omitzero"`
	Digest string `json:"digest,omitzero"`

	prepared preparation
}

func (h *entityHeader) head() int64 { return max(h.Last, h.Snapshot) }

func (h *entityHeader) full() bool { return h.Rows >= archiveRows || h.Bytes >= archiveBytes }

// apply updates the header for an admitted write and returns the changes to the rows.
func (h *entityHeader) apply(p partition, w *driver.Write, writer, digest string) (changes []cql.Statement) {
	if h.Writer != "" && h.Writer != writer {
		changes = append(changes, p.Insert(receiptPart, cql.Row{Record: driver.Record{Name: h.Digest}, Key: h.Writer, TTL: cql.Seconds(driver.WriterTTL)}))
	}
	h.Epoch, h.Writer, h.Digest, h.Commits = w.Ownership.Epoch, writer, digest, h.Commits+1
	if w.Prune > h.Pruned {
		if h.Archived > h.Pruned {
			h.Sweep = [2]int64{h.Pruned + 1, min(h.Archived, w.Prune)}
		}
		if h.Last > h.Pruned {
			changes = append(changes, p.Remove(`part = 'event' AND key = '' AND seq <= ?`, w.Prune))
		}
		h.Pruned = w.Prune
	}
	add := func(part string, r cql.Row) {
		changes, h.Rows, h.Bytes = append(changes, p.Insert(part, r)), h.Rows+1, h.Bytes+len(r.Data)
	}
	for _, e := range w.Events {
		if h.Last, h.Largest = e.Seq, max(h.Largest, len(e.Data)); e.Seq > h.Pruned {
			add(eventPart, cql.Row{Record: e})
		}
	}
	for _, r := range w.Results { // a read chooses among the rows of one key by their commits
		add(resultPart, cql.Row{Record: driver.Record{Seq: h.Commits, Data: r.Data}, Key: r.Key, TTL: cql.Seconds(r.TTL)})
	}
	if s := w.Snapshot; s != nil {
		h.Snapshot, h.Origin = s.Seq, s.Origin
		changes = append(changes, p.Insert(snapshotPart, cql.Row{Record: driver.Record{Name: s.Name, Data: s.Data, Checksum: s.Checksum}}))
	}
	return changes
}
