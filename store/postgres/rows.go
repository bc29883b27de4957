package postgres

import (
	"slices"
	"strconv"
)

// rows builds a literal for an array of a composite type. Without a row it is NULL.
type rows []byte // each field is followed by a comma

// row begins a row, whose fields follow in the order of the type.
func (r *rows) row() *rows {
	if len(*r) > 0 {
		*r = append((*r)[:len(*r)-1], `)","(`...)
	} else {
		*r = make(rows, 0, 128)
	}
	return r
}

func (r *rows) int(n int64) *rows {
	*r = append(strconv.AppendInt(*r, n, 10), ',')
	return r
}

func (r *rows) index(i int) *rows { return r.int(int64(i)) }

func (r *rows) bool(b bool) { r.text(strconv.FormatBool(b)[:1]) }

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

func (r rows) appendLiteral(b []byte) []byte {
	if r == nil {
		return append(b, "NULL"...)
	}
	return append(appendEscaped(append(b, `E'{"(`...), r[:len(r)-1]), `)"}'`...)
}

// group returns a composite value of lists, or NULL if all are empty.
func group(lists ...rows) any {
	if !slices.ContainsFunc(lists, func(r rows) bool { return r != nil }) {
		return null{}
	}
	fields := make(argumentList, len(lists))
	for i, list := range lists {
		fields[i] = list
	}
	return functionCall{"ROW", fields}
}
