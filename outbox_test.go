package troupe

import (
	"log/slog"
	"testing"

	"github.com/troupe-go/troupe/transport"
)

func FuzzAckAndStatusFrames(f *testing.F) {
	n, err := Start(f.Context(), Config{Transport: transport.NewMemory(), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(n.Kill)
	for _, size := range []int{0, 7, 8, 9, 16, 18} {
		for kind := range byte(4) {
			f.Add(append([]byte{kind}, make([]byte, size)...))
		}
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		before := n.Drops()
		n.outboxes.Receive(n.id, transport.Control, frame)
		n.inbound.Receive(n.id, transport.Control, frame)
		after := n.Drops()
		if len(frame)%8 != 1 && after[dropBadReply] == before[dropBadReply] ||
			len(frame)%9 != 1 && after[dropBadEnvelope] == before[dropBadEnvelope] {
			t.Errorf("the truncated frame %x was not counted", frame)
		}
	})
}
