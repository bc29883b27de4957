// Package textfile decodes small text files, such as secrets, as editors and shells save them.
package textfile

import (
	"encoding/binary"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Mark is the byte order mark in UTF-8.
const Mark = "\uFEFF"

var plain = strings.NewReplacer(Mark, "", "\r\n", "\n", "\r", "\n")

// Decode returns the text of a file in UTF-8, with \n as its line ending and without byte order
// marks, which concatenated files also have inside. It reads UTF-8, and UTF-16 that has a mark or
// is ASCII. Other data is returned unchanged.
func Decode(data []byte) string {
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if text, ok := decodeUTF16(data, order); ok {
			return plain.Replace(text)
		}
	}
	if !utf8.Valid(data) {
		return string(data)
	}
	return plain.Replace(string(data))
}

func decodeUTF16(data []byte, order binary.ByteOrder) (text string, ok bool) {
	// Trimming white space from the bytes leaves half of a big-endian line ending.
	if len(data) < 2 || len(data)%2 == 1 && data[len(data)-1] != 0 {
		return "", false
	}
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	marked, ascii := units[0] == 0xFEFF, slices.Max(units) < utf8.RuneSelf
	runes := utf16.Decode(units)
	if !marked && !ascii || slices.Contains(units, 0) || !slices.Equal(utf16.Encode(runes), units) {
		return "", false
	}
	return string(runes), true
}
