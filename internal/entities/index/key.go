package index

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"
)

// Each part of a stored key begins with one of these bytes. No part is a prefix of another.
const (
	tagFalse    = iota + 1
	tagTrue     // nothing follows these two
	tagNegative // 8 bytes, in two's complement
	tagNatural  // 8 bytes
	tagTime     // 8 bytes of Unix seconds with the sign bit inverted, and 4 of nanoseconds
	tagString   // the bytes with each zero escaped, and endOfString
	tagBytes    // likewise

	tagHashed = 0x10 // is added to the result of typeOf; hashSize bytes
)

const (
	escapedZero = "\x00\xff"
	endOfString = "\x00\x01"
	beyondParts = "\xff" // sorts after every part
	signBit     = 1 << 63
)

// encodeKey returns bytes that sort as the parts do.
func encodeKey(parts ...any) (_ string, err error) {
	key := make([]byte, 0, 64)
	for _, part := range parts {
		key, err = appendPart(key, part)
		if err != nil {
			return "", err
		}
	}
	return string(key), nil
}

func appendPart(key []byte, part any) ([]byte, error) {
	if t, ok := part.(time.Time); ok {
		key = binary.BigEndian.AppendUint64(append(key, tagTime), uint64(t.Unix())^signBit)
		return binary.BigEndian.AppendUint32(key, uint32(t.Nanosecond())), nil
	}
	switch v := reflect.ValueOf(part); {
	case v.Kind() == reflect.String:
		return appendEscaped(append(key, tagString), v.String()), nil
	case isBytes(v):
		addressable := reflect.New(v.Type()).Elem()
		addressable.Set(v)
		return appendEscaped(append(key, tagBytes), string(addressable.Bytes())), nil
	case v.Kind() == reflect.Bool && v.Bool():
		return append(key, tagTrue), nil
	case v.Kind() == reflect.Bool:
		return append(key, tagFalse), nil
	case v.CanInt() && v.Int() < 0:
		return binary.BigEndian.AppendUint64(append(key, tagNegative), uint64(v.Int())), nil
	case v.CanInt():
		return binary.BigEndian.AppendUint64(append(key, tagNatural), uint64(v.Int())), nil
	case v.CanUint():
		return binary.BigEndian.AppendUint64(append(key, tagNatural), v.Uint()), nil
	}
	return nil, fmt.Errorf("a part of a key must be a string, bytes, an integer, a bool or a time.Time, not %T", part)
}

func isBytes(v reflect.Value) bool {
	return (v.Kind() == reflect.Slice || v.Kind() == reflect.Array) && v.Type().Elem().Kind() == reflect.Uint8
}

func appendEscaped(key []byte, s string) []byte {
	return append(append(key, strings.ReplaceAll(s, "\x00", escapedZero)...), endOfString...)
}

// typeOf returns one tag for all values of a type.
func typeOf(tag byte) byte {
	if tag == tagFalse || tag == tagNegative {
		return tag + 1
	}
	return tag &^ tagHashed
}

// binaryPart is a decoded part with tagBytes.
type binaryPart []byte

// MarshalText writes 16 bytes as a UUID, and any others in hexadecimal.
func (b binaryPart) MarshalText() ([]byte, error) {
	if len(b) == 16 {
		return fmt.Appendf(nil, "%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:]), nil
	}
	return hex.AppendEncode(nil, b), nil
}

// decodeKey returns the parts of a key, up to the first that is damaged.
func decodeKey(key string) (parts []any) {
	for key != "" {
		var part any
		part, key = cutPart(key[0], key[1:])
		if part != nil {
			parts = append(parts, part)
		}
	}
	return parts
}

func cutPart(tag byte, data string) (part any, rest string) {
	number := func() uint64 { return binary.BigEndian.Uint64([]byte(data[:8])) }
	switch {
	case tag == tagFalse || tag == tagTrue:
		return tag == tagTrue, data
	case tag == tagNegative && len(data) >= 8:
		return int64(number()), data[8:]
	case tag == tagNatural && len(data) >= 8:
		return number(), data[8:]
	case tag == tagTime && len(data) >= 12:
		nanoseconds := binary.BigEndian.Uint32([]byte(data[8:12]))
		return time.Unix(int64(number()^signBit), int64(nanoseconds)).UTC(), data[12:]
	case tag == tagString:
		text, rest, _ := strings.Cut(data, endOfString)
		return strings.ReplaceAll(text, escapedZero, "\x00"), rest
	case tag == tagBytes:
		text, rest := cutPart(tagString, data)
		return binaryPart(text.(string)), rest
	case tag > tagHashed && len(data) >= hashSize:
		return "(hashed)", data[hashSize:]
	}
	return nil, ""
}

// A Text is a part of a query from a URL or a command line. It stands for a string, or for the bytes, integer, bool or
// RFC 3339 time that it spells, depending on what the keys have in its place.
type Text string

// as returns the value of t in the place of a part with that tag, or [ErrBound].
func (t Text) as(tag byte) (any, error) {
	tag = typeOf(tag)
	value, fits := t.spelled(), false
	switch value.(type) {
	case bool:
		fits = tag == tagTrue
	case int64, uint64:
		fits = tag == tagNatural
	case time.Time:
		fits = tag == tagTime
	}
	switch {
	case tag == tagString:
		return string(t), nil
	case tag == tagBytes && t.bytes() != nil:
		return t.bytes(), nil
	case fits:
		return value, nil
	}
	return nil, ErrBound
}

// spelled returns the value that t spells, or nil. An integer has one spelling, so that no two paths name it.
func (t Text) spelled() any {
	s := string(t)
	if s == "true" || s == "false" {
		return s == "true"
	}
	if n, err := strconv.ParseInt(s, 10, 64); err == nil && strconv.FormatInt(n, 10) == s {
		return n
	}
	if n, err := strconv.ParseUint(s, 10, 64); err == nil && strconv.FormatUint(n, 10) == s {
		return n
	}
	if at, err := time.Parse(time.RFC3339Nano, s); err == nil {
		return at
	}
	return nil
}

// bytes returns those that t spells, or nil. They have one spelling too.
func (t Text) bytes() binaryPart {
	decoded, _ := hex.DecodeString(strings.ReplaceAll(string(t), "-", "")) // after an error, the texts differ
	if text, _ := binaryPart(decoded).MarshalText(); Text(text) != t {
		return nil
	}
	return decoded
}
