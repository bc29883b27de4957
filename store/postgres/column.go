package postgres

import "strconv"

// A column builds an array literal. The server parses it as one token, which is much cheaper than
// an ARRAY expression with one constant for each element.
type column []byte

func (c *column) int(n int64) { *c = strconv.AppendInt(append(*c, ','), n, 10) }

func (c *column) text(s string) {
	b := append(*c, ',', '"')
	for i := range len(s) {
		if s[i] == '"' || s[i] == '\\' {
			b = append(b, '\\')
		}
		b = append(b, s[i])
	}
	b = append(b, '"')
	*c = b
}

func (c column) appendLiteral(b []byte) []byte {
	return append(appendEscaped(append(b, `E'{`...), c[min(1, len(c)):]), `}'`...)
}

// blobs are the columns that locate byte strings in a shared payload.
type blobs struct{ at, size column }

func (b *blobs) add(payload *[]byte, data []byte) {
	b.at.int(int64(len(*payload) + 1))
	b.size.int(int64(len(data)))
	*payload = append(*payload, data...)
}

// An argumentList is written as its elements, separated by commas.
type argumentList []any

// A functionCall is written as a call with these arguments. The name must be trusted text.
type functionCall struct {
	name string
	args argumentList
}

// A boolean is written as true or false.
type boolean bool

// A number is written as an untyped literal, which needs neither a cast nor a conversion. It is for a function's argument.
type number int64

// A null is written as NULL.
type null struct{}
