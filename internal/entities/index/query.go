package index

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Query is an entity.IndexQuery.
type Query struct {
	Prefix   []any
	From, To any
	Reverse  bool
	After    string
	Strict   bool
}

// TextQuery returns a query of [Text] parts. An empty bound is none.
func TextQuery(prefix []string, from, to string, reverse bool, after string) Query {
	q := Query{Reverse: reverse, After: after}
	for _, part := range prefix {
		q.Prefix = append(q.Prefix, Text(part))
	}
	if from != "" {
		q.From = Text(from)
	}
	if to != "" {
		q.To = Text(to)
	}
	return q
}

// ErrBound refuses a bound that would select all or nothing, whatever its value.
var ErrBound = fmt.Errorf("%w: a bound does not have the type of its part of the keys", store.ErrBadArgument)

// ErrUnordered refuses any bound on hashed keys.
var ErrUnordered = fmt.Errorf("%w: hashed keys have no order, so a query cannot have a bound", store.ErrBadArgument)

var errCursor = fmt.Errorf("%w: the cursor is not from this index and prefix", store.ErrBadArgument)

// rangeOf returns the rows that a query selects. The caller sets the limit.
func rangeOf(d *Definition, q Query) (r driver.IndexRange, err error) {
	prefix, err := d.encodeKey(q.Prefix...)
	from, to := "", beyondParts
	if err == nil && q.From != nil {
		from, err = encodeKey(q.From)
	}
	if err == nil && q.To != nil {
		to, err = encodeKey(q.To)
	}
	if err != nil {
		return r, fmt.Errorf("%w: %w", store.ErrBadArgument, err)
	}
	r = driver.IndexRange{Index: d.storedName(), From: clip(prefix + from), To: clip(prefix + to), Reverse: q.Reverse}
	if q.After == "" {
		return r, nil
	}
	last, ok := parseCursor(d, q.After)
	if !ok || !strings.HasPrefix(last.Key, prefix) {
		return r, errCursor
	}
	return resume(r, last), nil
}

// clip shortens a bound without changing how it compares with any stored key.
func clip(bound string) string { return bound[:min(len(bound), driver.MaxIndexKey+1)] }

// resume returns the part of a range that follows a row.
func resume(r driver.IndexRange, last driver.IndexRow) driver.IndexRange {
	inReverseRange := last.Key < r.To || last.Key == r.To && r.After != ""
	switch {
	case r.Reverse && inReverseRange:
		r.To, r.After = last.Key, last.Entity
	case !r.Reverse && last.Key >= r.From:
		r.From, r.After = last.Key, last.Entity
	}
	return r
}

// cursorOf encodes a row's entity, a zero byte, its key and a checksum. A sweep stores it.
func cursorOf(d *Definition, row driver.IndexRow) string {
	position := row.Entity + "\x00" + row.Key
	sum := crc32.ChecksumIEEE([]byte(d.Type + "\x00" + d.storedName() + "\x00" + position))
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32([]byte(position), sum))
}

func parseCursor(d *Definition, cursor string) (row driver.IndexRow, ok bool) {
	const longest = 2 << 10
	if len(cursor) > longest {
		return row, false
	}
	data, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || len(data) < crc32.Size {
		return row, false
	}
	row.Entity, row.Key, _ = strings.Cut(string(data[:len(data)-crc32.Size]), "\x00")
	return row, cursorOf(d, row) == cursor
}
