package fields

import (
	"encoding/binary"
	"math"
)

// AppendHead appends the shortest head of a CBOR item (RFC 8949, section 3). The major type is in the top three bits.
func AppendHead(dst []byte, major byte, n uint64) []byte {
	switch {
	case n < 24:
		return append(dst, major|byte(n))
	case n <= math.MaxUint8:
		return append(dst, major|24, byte(n))
	case n <= math.MaxUint16:
		return binary.BigEndian.AppendUint16(append(dst, major|25), uint16(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(dst, major|26), uint32(n))
	default:
		return binary.BigEndian.AppendUint64(append(dst, major|27), n)
	}
}

// CutHead reads the head of a CBOR item. It reports false if that is truncated or has an indefinite length.
func CutHead(data []byte) (major byte, n uint64, rest []byte, ok bool) {
	if len(data) == 0 {
		return 0, 0, nil, false
	}
	major, info, data := data[0]&0xe0, data[0]&0x1f, data[1:]
	switch {
	case info < 24:
		return major, uint64(info), data, true
	case info == 24 && len(data) >= 1:
		return major, uint64(data[0]), data[1:], true
	case info == 25 && len(data) >= 2:
		return major, uint64(binary.BigEndian.Uint16(data)), data[2:], true
	case info == 26 && len(data) >= 4:
		return major, uint64(binary.BigEndian.Uint32(data)), data[4:], true
	case info == 27 && len(data) >= 8:
		return major, binary.BigEndian.Uint64(data), data[8:], true
	default:
		return 0, 0, nil, false
	}
}
