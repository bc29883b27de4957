package replica_test

import (
	"testing"
	"testing/synctest"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/replica"
	"github.com/troupe-go/troupe/troupetest"
)

func TestReservedKeysAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New(t, 1, func(n *troupe.Node) (counter, error) { return replica.Open[crdt.GCounter](n, "troupe") })
		for _, name := range []string{"troupe.", `troupe.shard/"cart"/"default"/1024/allocations`} {
			_, err := replica.Open[crdt.ORMap[string, crdt.LWWRegister[string]]](c.Node(0), name)
			wantError(t, err, replica.ErrReserved)
		}
	})
}
