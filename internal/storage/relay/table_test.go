package relay

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/troupe-go/troupe/internal/basics/member"
)

var example = chunk{"a", 1, 2, 3, []segment{{5, 6, 7, []byte{8}, true, true, true}}, true}

// Nodes of different releases exchange chunks during a rolling upgrade.
func TestTheFormOfAChunkIsStable(t *testing.T) {
	const want = "a6016161020103020403" + "0581a7010502060307044108" + "05f506f507f5" + "06f5"
	if got, err := cbor.Marshal(example); hex.EncodeToString(got) != want {
		t.Errorf("%x, %v", got, err)
	}
}

func FuzzAStreamKeepsItsWindow(f *testing.F) {
	f.Add(uint64(1), uint64(0), int64(0), uint32(window+1))
	f.Add(uint64(2), uint64(0), int64(-window), uint32(1))
	f.Add(uint64(2), uint64(0), int64(window), uint32(1))
	f.Fuzz(func(t *testing.T, id, number uint64, read int64, size uint32) {
		streams := newTable(member.ID{}, time.Second, 0)
		_, _ = streams.dial(member.Address{Host: "a", Port: 1}, true)
		data := make([]byte, 2*window)
		streams.receive(chunk{Host: "a", Port: 1, Batch: 1, Segments: []segment{{Stream: id, Number: number, Read: read, Data: data[:size%(2*window)]}}})
		for _, s := range streams.streams {
			if n, err := s.write(data); n != window || s.unread.Len() > window {
				t.Errorf("wrote %d, holds %d: %v", n, s.unread.Len(), err)
			}
		}
	})
}
