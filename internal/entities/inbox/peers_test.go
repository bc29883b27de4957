package inbox

import (
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func TestNoPeerDeclaresAnUnknownMethod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		c := troupetest.New(t, 2, func(n *troupe.Node) (*Service, error) {
			s := Of(n)
			return s, s.link.start()
		}, func(_ int, cfg *troupe.Config) { cfg.Store = db })
		if c.App(0).peers.await(t.Context(), method{Name: "other"}) {
			t.Error("an unknown method is declared")
		}
		c.Close()
		time.Sleep(time.Minute)
	})
}
