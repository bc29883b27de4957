//go:build full || acceptance

package nodetest

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// A removed node can hand nothing over, so the leader of another data center must leave it alone.
func TestAnotherDataCenterDoesNotCutAHandoffShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startInDataCenters(t, "east", "east", "west", "west")
		for i, n := range nodes[:2] { // Only the other data center can remove the second.
			err := n.OnLeave("slow", func(ctx context.Context) error {
				select {
				case <-time.After(15 * time.Second):
				case <-ctx.Done():
				}
				return ctx.Err()
			})
			if err != nil {
				t.Fatal(err)
			}
			if err := n.Leave(t.Context()); err != nil {
				t.Errorf("leave of node %d: %v", i, err)
			}
		}
		time.Sleep(30 * time.Second)
		if got := nodes[2].View().Members; len(got) != 2 {
			t.Errorf("the other data center has the members %v, want only its own", got)
		}
	})
}
