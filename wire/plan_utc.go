package wire

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/fields"
)

// This file formats and parses times in UTC as RFC 3339 text, several times as fast as package time,
// which handles every zone and year.

// lastShortSecond is a Unix time shortly before the year 10000.
const lastShortSecond = 250e9

// appendUTC is appendTime for a time in UTC, from 1970 to lastShortSecond.
func appendUTC(dst []byte, t time.Time) []byte {
	year, month, day := t.Date()
	second, nanos := uint32(t.Unix()%86400), uint32(t.Nanosecond())
	text := [len(time.RFC3339Nano)]byte{4: '-', 7: '-', 10: 'T', 13: ':', 16: ':', 19: '.'}
	pair := func(at int, n uint32) { text[at], text[at+1] = '0'+byte(n/10), '0'+byte(n%10) }
	pair(0, uint32(year)/100)
	pair(2, uint32(year)%100)
	pair(5, uint32(month))
	pair(8, uint32(day))
	pair(11, second/3600)
	pair(14, second/60%60)
	pair(17, second%60)
	pair(20, nanos/1e7)
	pair(22, nanos/1e5%100)
	pair(24, nanos/1e3%100)
	pair(26, nanos/10%100)
	text[28] = '0' + byte(nanos%10)

	end := 29
	for text[end-1] == '0' { // the fraction has no trailing zeros
		end--
	}
	if text[end-1] == '.' {
		end--
	}
	text[end] = 'Z'
	return append(fields.AppendHead(dst, cborText, uint64(end+1)), text[:end+1]...)
}

// parseUTC reads what appendUTC writes. It leaves all other text to package time, and also the days
// after the 28th, whose validity depends on the month.
func parseUTC(text []byte) (_ time.Time, ok bool) {
	const whole, finest = len("2006-01-02T15:04:05Z"), len("2006-01-02T15:04:05.999999999Z")
	n := len(text)
	hasLength := n == whole || whole+1 < n && n <= finest && text[19] == '.'
	if !hasLength || text[n-1] != 'Z' || text[4] != '-' || text[7] != '-' || text[10] != 'T' || text[13] != ':' || text[16] != ':' {
		return time.Time{}, false
	}
	// A copy of full length, whose missing digits are zeros, needs neither a loop nor a check of an index.
	padded := [finest]byte([]byte("0000-00-00T00:00:00.000000000Z"))
	copy(padded[:], text[:n-1])
	var largest byte
	pair := func(at int) int {
		tens, ones := padded[at]-'0', padded[at+1]-'0'
		largest = max(largest, tens, ones)
		return int(tens)*10 + int(ones)
	}
	year, month, day := pair(0)*100+pair(2), pair(5), pair(8)
	hour, minute, second := pair(11), pair(14), pair(17)
	nanos := pair(20)*1e7 + pair(22)*1e5 + pair(24)*1e3 + pair(26)*10 + pair(27)%10
	isValid := 1 <= month && month <= 12 && 1 <= day && day <= 28 && hour < 24 && minute < 60 && second < 60
	return time.Date(year, time.Month(month), day, hour, minute, second, nanos, time.UTC), largest <= 9 && isValid
}
