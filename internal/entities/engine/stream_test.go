package engine

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

func TestPieceOf(t *testing.T) {
	page := []driver.Record{{Seq: 11, Data: []byte("a")}, {Seq: 12, Data: []byte("bb")}, {Seq: 13, Data: []byte("cccc")}}
	for _, c := range []struct {
		page         []driver.Record
		head, target int64
		want         prunePiece
	}{
		{nil, 50, 90, prunePiece{90, 0}},
		{page, 50, 40, prunePiece{13, 7}},
		{page, 50, 12, prunePiece{12, 3}},
		{page, 50, 5, prunePiece{5, 0}},
		{page, 13, 90, prunePiece{90, 7}},
	} {
		if got := pieceOf(c.page, c.head, c.target); got != c.want {
			t.Errorf("pieceOf(%d events, head %d, target %d) = %v, want %v", len(c.page), c.head, c.target, got, c.want)
		}
	}
}

func TestNextCleanup(t *testing.T) {
	for _, c := range []struct {
		limit int
		took  time.Duration
		want  int
	}{
		{16, 0, 32}, {4096, 0, 5000}, {100, 500 * time.Millisecond, 100}, {100, 2 * time.Second, 50}, {16, time.Minute, 16},
	} {
		if got := nextCleanup(c.limit, c.took, 0); got != c.want {
			t.Errorf("nextCleanup(%d, %v) = %d, want %d", c.limit, c.took, got, c.want)
		}
	}
}
