package cassandra

import (
	"reflect"
	"testing"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

func FuzzPreparedWrite(f *testing.F) {
	f.Add(encodeWrite(&driver.Write{Entity: "a", Events: []driver.Record{{Seq: 1}}}), "\xff\x00")
	f.Fuzz(func(t *testing.T, data []byte, text string) {
		_, _ = decodeWrite(data)
		want := &driver.Write{
			Ownership: driver.Ownership{Shard: driver.Shard{Type: text}, Epoch: driver.Epoch{Term: 1}},
			Entries:   []driver.IndexEntries{{Keys: []string{text}}},
			Mail:      driver.Mail{Outbox: []driver.Message{{Entity: text, Position: driver.Position{Due: 1}}}},
		}
		if got, err := decodeWrite(encodeWrite(want)); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, %v; want %+v", got, err, want)
		}
	})
}

func TestStoredWriteHasEveryField(t *testing.T) {
	if got, want := reflect.TypeFor[storedWrite]().NumField(), reflect.TypeFor[driver.Write]().NumField(); got != want {
		t.Errorf("storedWrite has %d fields, and driver.Write has %d", got, want)
	}
}

// The digests are those of release 0.12.0.
func TestDigestsOfWritesAreUnchanged(t *testing.T) {
	w := &driver.Write{Ownership: driver.Ownership{Epoch: driver.Epoch{Term: 2, N: 3}}, Entity: "a", After: 4}
	for want, acks := range map[string][]driver.Ack{
		"XhvhAq1YVKv2w9V7Iehv": nil,
		"8DnXT1RzMW1irlZNM8UA": {{Position: driver.Position{Due: 5, ID: 6}, Next: 7}},
	} {
		w.Mail.Acks = acks
		if got := fullDigest(w); got != want {
			t.Errorf("fullDigest(%+v) = %s, want %s", w, got, want)
		}
	}
}

func FuzzPreparedHeader(f *testing.F) {
	f.Add([]byte(`{"last":1}`))
	f.Add([]byte(`[{"last":1},{"id":2,"participants":[{"type":"t","key":"a"}],"committed":true}]`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var h, again entityHeader
		if cql.Decode(text, &h) != nil {
			return
		}
		text = cql.Encode(h)
		if err := cql.Decode(text, &again); err != nil || string(cql.Encode(again)) != string(text) {
			t.Fatalf("%s became %s, %v", text, cql.Encode(again), err)
		}
		if err := cql.Decode(text, new(plainHeader)); (err != nil) != h.isPrepared() {
			t.Fatalf("the default decoder returned %v for %s; want an error only if it is prepared", err, text)
		}
	})
}
