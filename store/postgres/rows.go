package postgres

import (
	"slices"
	"strconv"

	"github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/store/driver"
)

// rows builds the text of an array of a composite type. Without a row it is NULL.
type rows []byte // each field is followed by a comma

// row begins a row, whose fields follow in the order of the type.
func (r *rows) row() *rows {
	const usualRow = 128
	if len(*r) > 0 {
		if cap(*r)-len(*r) < usualRow { // append would grow it in many small steps
			*r = slices.Grow(*r, 2*len(*r))
		}
		*r = append((*r)[:len(*r)-1], `)","(`...)
	} else {
		*r = make(rows, 0, usualRow)
	}
	return r
}

func (r *rows) int(n int64) *rows {
	*r = append(strconv.AppendInt(*r, n, 10), ',')
	return r
}

func (r *rows) index(i int) *rows { return r.int(int64(i)) }

func (r *rows) bool(b bool) *rows { return r.text(strconv.FormatBool(b)[:1]) }

func (r *rows) null() { r.text("") }

func (r *rows) tenure(t driver.Ownership) *rows {
	return r.text(t.Shard.Type).text(t.Shard.ID).int(int64(t.Epoch.Term)).int(int64(t.Epoch.N))
}

// result adds the type, the entity and the key under which a result is stored.
func (r *rows) result(typ, entity, key string) {
	typ, entity = marker.Locate(typ, entity, key)
	r.text(typ).text(entity).text(key)
}

// indexRange adds a journal_index_range without its first and last fields.
func (r *rows) indexRange(payload *[]byte, typ string, in driver.IndexRange) *rows {
	return r.text(typ).text(in.Index).bytes(payload, []byte(in.From)).bytes(payload, []byte(in.To)).text(in.After).index(in.Limit).bool(in.Reverse)
}

// text escapes s for the row and again for the array. An empty string becomes NULL.
func (r *rows) text(s string) *rows {
	b, copied := *r, 0
	for i := range len(s) {
		switch s[i] {
		case '"', '\\':
			b, copied = append(append(b, s[copied:i]...), `\\\`...), i
		case '(', ')', ',':
			b, copied = append(append(b, s[copied:i]...), `\\`...), i
		}
	}
	*r = append(append(b, s[copied:]...), ',')
	return r
}

// bytes appends data to the payload, and its start and length to the row.
func (r *rows) bytes(payload *[]byte, data []byte) *rows {
	r.index(len(*payload) + 1).index(len(data))
	*payload = append(*payload, data...)
	return r
}

func (r *rows) address(a rowAddress) *rows {
	*r = append(*r, `\"(`...)
	r.int(int64(a.block)).int(int64(a.offset))
	*r = append((*r)[:len(*r)-1], `)\",`...)
	return r
}

// array returns the text of the array, or nil for NULL.
func (r rows) array() []byte {
	if r == nil {
		return nil
	}
	return slices.Concat([]byte(`{"(`), r[:len(r)-1], []byte(`)"}`))
}
