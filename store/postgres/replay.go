package postgres

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"

	"github.com/troupe-go/troupe/store/driver"
)

const maxLongPage = 10 * driver.MaxPage

// loadSmall reads a page of a long replay without adding up sizes on the server, which costs more
// than the read. It reports false if an event exceeds its share of the page. COPY is the only way
// for the simple protocol to send binary rows while the query runs.
func (s *Store) loadSmall(ctx context.Context, r driver.TypeID, query driver.Query) (h driver.History, ok bool, err error) {
	const ofEntity = ` WHERE cluster = $1 AND type = $2 AND entity = $3`
	limit, share := query.Limit, driver.PageBytes/query.Limit
	if long := min(query.LongPage, maxLongPage); long > limit {
		limit, share = long, 2*driver.PageBytes/long
	}
	q, args := shortScript(s.timeout), []any{r.Cluster, r.Type, query.Entity, query.After, limit, share}
	q.add(`SET LOCAL client_encoding = 'SQL_ASCII'`) // no conversion
	q.add(`SELECT journal_plan()`)
	// COPY takes its snapshot before it waits for a lock, so it would miss the rows of a table that is rewritten meanwhile.
	q.add(`LOCK journal_events, journal_snapshots IN ACCESS SHARE MODE`)
	q.add(`COPY (SELECT seq, checksum, name, CASE WHEN octet_length(data) <= $6 THEN data END
FROM journal_events`+ofEntity+` AND seq > $4 ORDER BY seq LIMIT $5) TO STDOUT (FORMAT binary)`, args...)
	q.add(`COPY (SELECT greatest(0, (SELECT seq FROM journal_events`+ofEntity+` ORDER BY seq DESC LIMIT 1),
	(SELECT seq FROM journal_snapshots`+ofEntity+`))) TO STDOUT (FORMAT binary)`, args...)
	page := &pageDecoder{limit: limit}
	q.copy = page
	err = s.query(ctx, "load from", r.String(), q)
	return page.history, !page.tooLarge, err
}

// A pageDecoder reads the rows of loadSmall. The server sends each row in a message of its own.
type pageDecoder struct {
	limit    int
	history  driver.History
	tooLarge bool
	name     string // of the last event
	chunk    []byte // holds the data of several events
}

const (
	copyHeader = "PGCOPY\n\xff\r\n\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x00"
	copyEnd    = "\xff\xff"
	chunkSize  = 4 << 10 // small, because a state may keep a part of an event
)

var errCopyRow = errors.New("malformed row in COPY")

func (d *pageDecoder) Write(message []byte) (int, error) {
	row := bytes.TrimPrefix(message, []byte(copyHeader))
	if string(row) == copyEnd {
		return len(message), nil
	}
	var fields [4][]byte
	switch n := copyFields(row, fields[:]); {
	case n == 1 && len(fields[0]) == 8:
		d.history.Head = int64(binary.BigEndian.Uint64(fields[0]))
	case n == 4 && len(fields[0]) == 8 && len(fields[1]) == 8:
		d.event(int64(binary.BigEndian.Uint64(fields[0])), uint32(binary.BigEndian.Uint64(fields[1])), fields[2], fields[3])
	default:
		return 0, errCopyRow
	}
	return len(message), nil
}

func (d *pageDecoder) event(seq int64, checksum uint32, name, data []byte) {
	if d.history.Events == nil {
		d.history.Events = make([]driver.Record, 0, d.limit)
	}
	if d.name != string(name) {
		d.name = string(name)
	}
	if d.chunk == nil || len(data) > cap(d.chunk) {
		d.chunk = make([]byte, 0, max(len(data), chunkSize))
	}
	d.chunk = append(d.chunk, data...)
	d.history.Events = append(d.history.Events, driver.Record{Seq: seq, Checksum: checksum, Name: d.name, Data: d.chunk[:len(data):len(data)]})
	d.chunk, d.tooLarge = d.chunk[len(data):], d.tooLarge || data == nil
}

// copyFields splits a row of binary COPY, and returns the number of its fields, or 0 if it is
// malformed or has too many. NULL is nil.
func copyFields(row []byte, fields [][]byte) int {
	if len(row) < 2 || int(binary.BigEndian.Uint16(row)) > len(fields) {
		return 0
	}
	n, rest := int(binary.BigEndian.Uint16(row)), row[2:]
	for i := range n {
		if len(rest) < 4 {
			return 0
		}
		size := int(int32(binary.BigEndian.Uint32(rest)))
		if rest = rest[4:]; size > len(rest) {
			return 0
		} else if size >= 0 {
			fields[i], rest = rest[:size], rest[size:]
		}
	}
	return n
}
