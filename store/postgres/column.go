package postgres

import "strconv"

// A column builds the text of an array.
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

// array returns the text of the array.
func (c column) array() []byte {
	b := make([]byte, 0, len(c)+2)
	return append(append(append(b, '{'), c[min(1, len(c)):]...), '}')
}

func textColumn(values []string) (c column) {
	for _, v := range values {
		c.text(v)
	}
	return c
}

func intColumn(values []int64) (c column) {
	for _, v := range values {
		c.int(v)
	}
	return c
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

// A composite is written as a row with these fields.
type composite []any

// A boolean is written as true or false.
type boolean bool

// A number is written without a type, so it needs neither a cast nor a conversion. It is for a function's argument.
type number int64

// A null is written as NULL.
type null struct{}
