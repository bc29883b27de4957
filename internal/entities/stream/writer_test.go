package stream

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
)

func TestAPartialCharacterIsStoredAfterAFullBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter()
		for range maxChunks {
			if err := w.write(t.Context(), []byte("a")); err != nil {
				t.Fatal(err)
			}
		}
		w.tail.Encoded = []byte("\xc3")
		var stored []byte
		go func() {
			defer close(w.done)
			synctest.Wait() // until the writer is closed
			w.err = w.flush(t.Context(), func(chunks [][]byte) error {
				if len(chunks) > maxChunks {
					t.Errorf("an event has %d chunks, want at most %d", len(chunks), maxChunks)
				}
				stored = append(stored, bytes.Join(chunks, nil)...)
				return nil
			})
		}()
		err := w.close()
		if want := strings.Repeat("a", maxChunks) + "\xc3"; err != nil || string(stored) != want {
			t.Errorf("stored %d bytes with error %v, want %d", len(stored), err, len(want))
		}
	})
}
