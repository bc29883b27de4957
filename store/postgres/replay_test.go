//go:build full || acceptance

package postgres

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/troupe-go/troupe/store/driver"
)

func FuzzPageDecoder(f *testing.F) {
	f.Add([]byte(copyHeader+copyEnd), "event", []byte("data"))
	f.Add([]byte("\x00\x04\x00\x00\x00\x08"), "", make([]byte, chunkSize+1))
	f.Fuzz(func(t *testing.T, garbage []byte, name string, data []byte) {
		_, _ = new(pageDecoder).Write(garbage) // must not panic
		row := []byte{0, 4}
		for _, field := range [][]byte{binary.BigEndian.AppendUint64(nil, 7), make([]byte, 8), []byte(name), data} {
			row = append(binary.BigEndian.AppendUint32(row, uint32(len(field))), field...)
		}
		var d pageDecoder
		for _, message := range [][]byte{append([]byte(copyHeader), row...), row, []byte(copyEnd)} {
			must(t, errOf(d.Write(message)))
		}
		if clear(row); len(d.history.Events) != 2 || d.tooLarge {
			t.Fatalf("decoded %+v", d)
		}
		for _, e := range d.history.Events {
			if e.Seq != 7 || e.Name != name || !bytes.Equal(e.Data, data) || cap(e.Data) != len(data) {
				t.Errorf("decoded %+v, want %q and %q", e, name, data)
			}
		}
	})
}

func TestLongPageEndsAtLargeEvents(t *testing.T) {
	s, ctx := opened(t, fresh(t)), t.Context()
	must(t, s.Claim(ctx, owner))
	w := driver.Write{Ownership: owner, Entity: "a"}
	for seq := range int64(5000) {
		w.Events = append(w.Events, driver.Record{Seq: seq + 1, Name: "é", Checksum: ^uint32(seq), Data: make([]byte, seq%7+seq/4000*2000)})
	}
	must(t, s.Commit(ctx, driver.Batch{Writer: "w", Number: 1, Writes: []driver.Write{w}}))
	for after, want := range map[int64]int{0: 3000, 2000: 1000, 4000: 524} {
		found, err := s.Load(ctx, wallets, []driver.Query{{Entity: "a", After: after, Limit: driver.MaxPage, LongPage: 3000}})
		must(t, err)
		if h := found[0]; h.Head != 5000 || !slices.EqualFunc(h.Events, w.Events[after:][:want], func(a, b driver.Record) bool {
			return a.Seq == b.Seq && a.Name == b.Name && a.Checksum == b.Checksum && bytes.Equal(a.Data, b.Data)
		}) {
			t.Errorf("after %d: head %d and %d events, want 5000 and the next %d", after, h.Head, len(h.Events), want)
		}
	}
}
