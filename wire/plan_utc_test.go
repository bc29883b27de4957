package wire

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/fields"
)

func FuzzUTCAgreesWithPackageTime(f *testing.F) {
	f.Add(uint64(0), uint32(0), "1970-01-01T00:00:00Z")
	f.Add(uint64(1800000010), uint32(120000000), "2027-02-28T23:59:59.12Z")
	f.Add(uint64(lastShortSecond-1), uint32(999999999), "2027-02-30T00:00:00.Z")
	f.Add(uint64(86400), uint32(1), "2027-01-0aT24:00:60.123456789Z")
	f.Fuzz(func(t *testing.T, second uint64, nanos uint32, text string) {
		at := time.Unix(int64(second%lastShortSecond), int64(nanos%1e9)).UTC()
		formatted := at.Format(time.RFC3339Nano)
		if got, want := appendUTC(nil, at), append(fields.AppendHead(nil, cborText, uint64(len(formatted))), formatted...); string(got) != string(want) {
			t.Errorf("%v is written as %q, want %q", at, got, want)
		}
		for _, text := range []string{text, formatted} {
			var want time.Time
			if got, ok := parseUTC([]byte(text)); ok && (want.UnmarshalText([]byte(text)) != nil || got != want) {
				t.Errorf("%q is read as %v, want %v", text, got, want)
			}
		}
	})
}
