//go:build full || acceptance

package nodetest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
)

// The others remove an Exiting member as soon as they cannot reach it, and take over after the margin.
// Its handoff must not go on beside them, however much time LeaveWithin gives it.
func TestALeavingNodeThatIsCutOffStopsWithinTheMargin(t *testing.T) {
	for _, l := range []layout{{noStore: true}, {unfenced: true}, {}} {
		cutOffALeavingNode(t, l)
	}
}

func cutOffALeavingNode(t *testing.T, l layout) {
	inWatchedCluster(t, l.String(), l, func(w *watchedCluster) {
		t := w.t
		nodes := w.form(3, func(cfg *troupe.Config) { cfg.LeaveWithin = 10 * time.Minute })
		rest, leaver := nodes[:2], nodes[2]
		stopped, left := make(chan struct{}), make(chan error, 1)
		err := leaver.OnLeave("slow", func(ctx context.Context) error {
			<-ctx.Done()
			close(stopped)
			return ctx.Err()
		})
		if err != nil {
			t.Fatal(err)
		}
		go func() { left <- leaver.Leave(t.Context()) }()
		w.eventually(time.Minute, leaver, "Exiting", func(v *troupe.View) bool {
			self, _ := v.SelfMember()
			return self.Status == troupe.Exiting
		})

		w.vanish(nodes[2:], rest)
		w.sees(time.Minute, rest, rest)
		select {
		case <-stopped:
		case <-time.After(rest[0].DowningMargin(3)):
			t.Error("the handoff goes on after the margin")
		}
		if err := <-left; !errors.Is(err, troupe.ErrDowned) {
			t.Errorf("leave: %v, want ErrDowned", err)
		}
	})
}
