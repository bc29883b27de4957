package work

import (
	"context"
	"testing"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store/driver"
)

type oneMarker struct{ driver.Inbox }

func (oneMarker) Pending(context.Context, string, driver.Position, int64, int) ([]driver.Message, error) {
	return []driver.Message{{Type: "job", Entity: "a"}}, nil
}

func TestScanIsRepeatedWhileAnOwnerIsNotAMember(t *testing.T) {
	for owner, want := range map[int64]bool{0: false, 1: true, 2: true, 3: false} {
		f := finder{
			Config: Config{Node: fakeNode{}, Type: "job", Locate: func(string) (troupe.ID, error) { return troupe.ID{UID: owner}, nil }},
			db:     oneMarker{}, found: func(string) bool { return true }, members: func() []int64 { return []int64{1, 2} },
		}
		if got := f.scan(t.Context()); got != want {
			t.Errorf("with owner %d, the scan is complete: %v, want %v", owner, got, want)
		}
	}
}
