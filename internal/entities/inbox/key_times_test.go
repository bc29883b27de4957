package inbox

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	"github.com/troupe-go/troupe/store/driver"
)

func TestTheTimesOfAMessageDecideWhetherItsKeyIsNew(t *testing.T) {
	const minute = int64(time.Minute / time.Microsecond)
	const expiry = 600 * minute
	for name, c := range map[string]struct {
		times KeyTimes
		want  KeyUse
	}{
		"sent at an unknown time":            {KeyTimes{}, Duplicate},
		"sent and due before the expiry":     {KeyTimes{expiry - 2, expiry - 1, 0}, Duplicate},
		"sent within the grace":              {KeyTimes{expiry + minute/2 - 1, 0, 0}, Duplicate},
		"sent after the grace":               {KeyTimes{expiry + minute/2, 0, 0}, NewUse},
		"due at the expiry":                  {KeyTimes{1, expiry, 0}, AmbiguousUse},
		"a renewal that is due too early":    {KeyTimes{1, expiry - 1, expiry}, Duplicate},
		"a renewal after a slow commit":      {KeyTimes{1, expiry - 5*minute, expiry - 5*minute}, NewUse},
		"a renewal whose key is used again":  {KeyTimes{1, expiry - minute, expiry - 60*minute}, Duplicate},
		"a renewal after the key's next use": {KeyTimes{1, expiry, expiry - 60*minute}, NewUse},
	} {
		if got := c.times.Classify(expiry); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func FuzzKeyTimes(f *testing.F) {
	f.Add("a=b&key;1;x", int64(5), int64(7), int64(6))
	f.Fuzz(func(t *testing.T, metadata string, sent, due, expiry int64) {
		m := driver.Message{Position: driver.Position{Due: due}, Sent: sent, Metadata: metadata}
		if got := KeyTimesOf(note.Decode(&m)); got.Sent > max(sent, 0) {
			t.Errorf("%+v was first sent at %d", m, got.Sent)
		}
		StampKeyTimes(&m, expiry)
		m.Due = 0 // as after a retry
		if got, want := KeyTimesOf(note.Decode(&m)), (KeyTimes{sent, due, expiry}); got != want {
			t.Errorf("%q gives %+v, want %+v", m.Metadata, got, want)
		}
	})
}
