package markertime_test

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/storage/markertime"
)

func TestStoredTimesDoNotChange(t *testing.T) {
	never := time.Date(9000, 1, 1, 0, 0, 0, 0, time.UTC)
	if got := markertime.Never(); !got.Equal(never) {
		t.Errorf("Never() = %v, want %v", got, never)
	}
	if !markertime.Of("", markertime.InProgress).After(never) {
		t.Error("a marker is due at Never")
	}
	const typ, checksum = "123456789", 0xcbf43926 // the standard check value of CRC-32
	for kind, offset := range map[markertime.Kind]time.Duration{
		markertime.InProgress: 0, markertime.Waiting: 1, markertime.Stalled: 2, markertime.Succeeded: 3, markertime.Failed: 4,
		markertime.Cancelled: 5, markertime.Terminated: 6, markertime.Failing: 7, markertime.Restarted: 15,
	} {
		due := markertime.Of(typ, kind)
		if got, want := due.Sub(never), (1+checksum+offset)*time.Microsecond; got != want {
			t.Errorf("kind %d is due %v after Never, want %v", kind, got, want)
		}
		if got := markertime.KindAt(typ, due.UnixMicro()); got != kind {
			t.Errorf("KindAt the time of kind %d = %d", kind, got)
		}
	}
}
