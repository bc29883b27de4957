package gossip

import (
	"testing"

	"github.com/troupe-go/troupe/internal/basics/member"
)

func TestEqualVersionsMergeInEitherOrder(t *testing.T) {
	observer, x, y := member.ID{UID: 1}, member.ID{UID: 2}, member.ID{UID: 3}
	full := Table{}.Set(observer, x, Unreachable).Set(observer, y, Unreachable)
	for _, pruned := range []Table{full.Remove(x, y), full} {
		for _, got := range []Table{full.Merge(pruned, nil), pruned.Merge(full, nil)} {
			if !got.equal(pruned) || len(got.Observations()) != len(pruned.Observations()) {
				t.Errorf("merged to %v, want %v", got, pruned)
			}
		}
	}
}
