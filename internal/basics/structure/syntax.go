package structure

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// An item is an encoded element of a list, or an entry of a map or struct.
type item struct {
	key, value []byte
	original   []byte // the value before any rewriting
	field      *Field // nil unless this is a known field of a struct
	retagged   bool   // key is not that of the field
}

// The major types of RFC 8949, section 3.1.
const (
	cborUint byte = iota << 5
	cborNegative
	cborBytes
	cborText
	cborArray
	cborMap
	cborTag
	cborSimple
)

// split returns the items of a list or map. ok is false for other or invalid data.
func (c Codec) split(data []byte) (items []item, isMap, ok bool) {
	if c == JSON {
		return splitJSON(data)
	}
	major, n, rest, ok := fields.CutHead(data)
	if !ok || major != cborArray && major != cborMap || n > uint64(len(rest)) {
		return nil, false, false
	}
	items = make([]item, 0, min(n, 1024))
	for range n {
		var it item
		if major == cborMap {
			it.key, rest = cutValue(rest)
		}
		if it.value, rest = cutValue(rest); it.value == nil {
			return nil, false, false
		}
		items = append(items, it)
	}
	return items, major == cborMap, len(rest) == 0
}

// cutValue splits off the first CBOR value. Both results are nil if there is none.
func cutValue(data []byte) (value, rest []byte) {
	rest = data
	for missing := uint64(1); missing > 0; missing-- {
		major, n, after, ok := fields.CutHead(rest)
		if rest = after; !ok || major >= cborBytes && major <= cborMap && n > uint64(len(rest)) {
			return nil, nil
		}
		switch major {
		case cborBytes, cborText:
			rest = rest[n:]
		case cborArray:
			missing += n
		case cborMap:
			missing += 2 * n
		case cborTag:
			missing++
		}
	}
	return data[:len(data)-len(rest)], rest
}

// splitJSON cuts at the outermost commas and colons. A json.Decoder would take several times as long.
func splitJSON(data []byte) (items []item, isMap, ok bool) {
	data = bytes.TrimLeft(data, " \t\r\n")
	isMap = bytes.HasPrefix(data, []byte("{")) && bytes.HasSuffix(data, []byte("}"))
	isList := bytes.HasPrefix(data, []byte("[")) && bytes.HasSuffix(data, []byte("]"))
	if !isMap && !isList || !json.Valid(data) {
		return nil, false, false
	}
	var key []byte
	for i, from, depth, quoted := 1, 1, 0, false; i < len(data); i++ {
		switch b := data[i]; {
		case quoted && b == '\\':
			i++
		case quoted || b == '"':
			quoted = quoted != (b == '"')
		case depth == 0 && b == ':':
			key, from = bytes.TrimSpace(data[from:i]), i+1
		case depth == 0 && (b == ',' || i == len(data)-1):
			if value := bytes.TrimSpace(data[from:i]); len(value) > 0 {
				items = append(items, item{key: key, value: value})
			}
			from = i + 1
		case b == '{' || b == '[':
			depth++
		case b == '}' || b == ']':
			depth--
		}
	}
	return items, isMap, true
}

// join is the inverse of split. size is a hint.
func (c Codec) join(items []item, isMap bool, size int) []byte {
	data := make([]byte, 0, size)
	if c == CBOR {
		if isMap {
			data = fields.AppendHead(data, cborMap, uint64(len(items)))
		} else {
			data = fields.AppendHead(data, cborArray, uint64(len(items)))
		}
		for _, it := range items {
			data = append(append(data, it.key...), it.value...)
		}
		return data
	}
	brackets := "[]"
	if isMap {
		brackets = "{}"
	}
	data = append(data, brackets[0])
	for i, it := range items {
		if i > 0 {
			data = append(data, ',')
		}
		if isMap {
			data = append(append(data, it.key...), ':')
		}
		data = append(data, it.value...)
	}
	return append(data, brackets[1])
}

// keyText returns the text or the number in an encoded key.
func (c Codec) keyText(key []byte) []byte {
	if c == JSON {
		var text string
		_ = json.Unmarshal(key, &text) // split has validated it
		return []byte(text)
	}
	switch major, n, rest, _ := fields.CutHead(key); major {
	case cborUint:
		return strconv.AppendUint(nil, n, 10)
	case cborNegative:
		return strconv.AppendInt(nil, ^int64(n), 10)
	default:
		return rest
	}
}

func (c Codec) encodeKey(key string, asInt bool) []byte {
	n, err := strconv.ParseInt(key, 10, 64)
	switch {
	case c == JSON:
		data, _ := json.Marshal(key) // a string is always encodable
		return data
	case !asInt || err != nil:
		return append(fields.AppendHead(nil, cborText, uint64(len(key))), key...)
	case n < 0:
		return fields.AppendHead(nil, cborNegative, uint64(^n))
	default:
		return fields.AppendHead(nil, cborUint, uint64(n))
	}
}

// order puts fields, given in the order of their declaration, in the order of the encoder.
func (c Codec) order(fields []item) []item {
	if c == CBOR {
		sorting.Func(fields, func(a, b item) int { return bytes.Compare(a.key, b.key) })
	}
	return fields
}

// OnlyValue returns the value in an encoded struct with one field, or nil if that was omitted.
func (c Codec) OnlyValue(data []byte) []byte {
	if items, _, _ := c.split(data); len(items) == 1 {
		return items[0].value
	}
	return nil
}

func (c Codec) emptyMap(data []byte) bool {
	return c == JSON && string(data) == "{}" || c == CBOR && string(data) == "\xa0"
}

// blank reports whether a value of an unknown type looks like a zero value. A map of blank values
// may be a struct, so it is blank, unless it is a set.
func (c Codec) blank(data []byte, depth int) bool {
	if items, isMap, ok := c.split(data); ok {
		return len(items) == 0 || isMap && depth < maxDepth && !slices.ContainsFunc(items, func(it item) bool {
			return c.emptyMap(it.value) || !c.blank(it.value, depth+1)
		})
	}
	if c == JSON {
		return slices.Contains(blankJSON, string(data))
	}
	major, n, rest, _ := fields.CutHead(data)
	switch {
	case major == cborBytes:
		return len(bytes.Trim(rest, "\x00")) == 0
	case major == cborSimple && len(data) == 1:
		return n == 20 || n == 22 // false or null
	default:
		return n == 0 && major != cborNegative && major != cborTag
	}
}

const maxDepth = 16

const zeroTimeJSON = `"0001-01-01T00:00:00Z"`

var blankJSON = []string{`0`, `""`, `"0"`, `false`, `null`, zeroTimeJSON, `"00000000-0000-0000-0000-000000000000"`}
