package bootstrap

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
	"github.com/troupe-go/troupe/internal/cluster/node"
	"github.com/troupe-go/troupe/store"
)

// A node can bootstrap a cluster and give it up between two steps of its registration, which then
// never sees it as a member.
func TestEachBootstrapHasANewClusterID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		submitted := map[member.ClusterID]int{}
		env := &node.Env{
			Self:   member.ID{Address: member.Address{Host: "n1", Port: 2552}, UID: 1},
			Log:    slog.New(slog.DiscardHandler),
			View:   func() *member.View { return &member.View{} },
			Joined: func() bool { return false },
			Submit: func(ctx context.Context, in gossip.Input) error {
				if found, ok := in.(gossip.Found); ok {
					submitted[found.ID]++
					if live, err := db.Live(ctx, "test"); err != nil || len(live) != 1 || live[0].ClusterID != found.ID.String() {
						t.Errorf("at the bootstrap of %v, the store lists %v, %v; want one row of that cluster", found.ID, live, err)
					}
				}
				return nil
			},
		}
		d := Start(env, Config{Name: "test", Store: db, Answering: func() member.ClusterID { return 0 }})
		time.Sleep(time.Minute)
		d.Close(t.Context(), false)

		if len(submitted) < 2 {
			t.Errorf("the node has bootstrapped %d different clusters, want several", len(submitted))
		}
		for id, times := range submitted {
			if times > 1 {
				t.Errorf("the node has bootstrapped cluster %v %d times", id, times)
			}
		}
	})
}
