package persist_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func TestSingletonKeepsItsStateThroughCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		c := troupetest.New(t, 3, joinSingleton, func(_ int, c *troupe.Config) { c.Store = db })
		for i := range 3 {
			time.Sleep(2 * time.Minute)
			if n, err := actor.Ask(t.Context(), c.App(2), Next{}); n != i+1 {
				t.Fatalf("after %d crashes: %d, %v", i, n, err)
			}
			c.Kill(i)
		}
	})
}
