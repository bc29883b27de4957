package storecopy

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"
)

// A Digest summarizes the rows of a table in any order, so neither database has to sort them.
type Digest struct {
	Rows int64
	sum  [sha256.Size / 8]uint64
}

// Add includes a row, given an encoding that differs from those of all other rows.
func (d *Digest) Add(encoded []byte) {
	hash := sha256.Sum256(encoded)
	d.Rows++
	for i := range d.sum {
		d.sum[i] += binary.BigEndian.Uint64(hash[8*i:])
	}
}

// appendRow encodes a row of a table, so that different rows have different encodings.
func appendRow(b []byte, t Table, row Row) []byte {
	for i, c := range t.Columns {
		switch c.Kind {
		case Int:
			b = binary.AppendVarint(b, row[i].(int64))
		case Text:
			text := row[i].(string)
			b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
		case Blob:
			data := row[i].([]byte)
			b = append(binary.AppendUvarint(b, uint64(len(data))), data...)
		case Bool:
			b = fmt.Append(b, row[i].(bool))
		case Time:
			b = binary.AppendVarint(b, row[i].(time.Time).UnixMicro())
		case Expiry:
		}
	}
	return b
}

// checkText refuses text that PostgreSQL cannot store. Nodes write none: they keep arbitrary bytes
// in blobs, and quote an entity ID that is not text.
func checkText(t Table, row Row) error {
	for i, value := range row {
		if text, ok := value.(string); ok && (!utf8.ValidString(text) || strings.ContainsRune(text, 0)) {
			return fmt.Errorf("column %s of the row with %s has a zero byte or invalid UTF-8, which PostgreSQL cannot store: correct it in the file",
				t.Columns[i].Name, keyOf(t, row))
		}
	}
	return nil
}

func keyOf(t Table, row Row) string {
	var parts []string
	for i, c := range t.Columns[:t.Key] {
		format := "%s %d"
		if c.Kind == Text {
			format = "%s %.200q"
		}
		parts = append(parts, fmt.Sprintf(format, c.Name, row[i]))
	}
	return strings.Join(parts, ", ")
}

// NewFields returns the destinations into which a database driver scans a row of the table. A
// database that stores times as Unix microseconds sets unixMicro.
func NewFields(t Table, unixMicro bool) (fields []any) {
	for _, c := range t.Columns {
		switch {
		case c.Kind == Int:
			fields = append(fields, new(int64))
		case c.Kind == Text:
			fields = append(fields, new(string))
		case c.Kind == Blob:
			fields = append(fields, new([]byte))
		case c.Kind == Bool:
			fields = append(fields, new(bool))
		case unixMicro:
			fields = append(fields, new(microseconds))
		default:
			fields = append(fields, new(time.Time))
		}
	}
	return fields
}

type microseconds int64

// RowOf returns the row that was scanned into the result of [NewFields].
func RowOf(fields []any) Row {
	row := make(Row, len(fields))
	for i, field := range fields {
		switch f := field.(type) {
		case *int64:
			row[i] = *f
		case *string:
			row[i] = *f
		case *[]byte:
			row[i] = *f
			if *f == nil { // it would be written as NULL
				row[i] = []byte{}
			}
		case *bool:
			row[i] = *f
		case *microseconds:
			row[i] = time.UnixMicro(int64(*f))
		case *time.Time:
			row[i] = *f
		}
	}
	return row
}
