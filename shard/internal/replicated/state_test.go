package replicated

import (
	"errors"
	"testing"
	"testing/synctest"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

func TestPreviousOwnerIsFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New(t, 3, func(n *troupe.Node) (*State, error) {
			_, s, err := Open(n, "type", "layout")
			return s, err
		})
		ctx, shard := t.Context(), driver.Shard{ID: "1"}
		at := func(term uint64) driver.Ownership {
			return driver.Ownership{Shard: shard, Epoch: driver.Epoch{Term: term}}
		}
		revision, err := c.App(0).Put(ctx, at(1), "page", 0, []byte("confirmed"))
		if err = errors.Join(err, c.App(1).Claim(ctx, at(2))); err != nil {
			t.Fatal(err)
		}
		for key, revision := range map[string]store.Revision{"page": revision, "unused": 0} {
			if _, err := c.App(0).Put(ctx, at(1), key, revision, []byte("late")); !errors.Is(err, store.ErrStaleEpoch) {
				t.Errorf("late write of %q: %v", key, err)
			}
		}
		if err := c.App(2).Claim(ctx, at(3)); err != nil {
			t.Fatal(err)
		}
		for key, want := range map[string]string{"page": "confirmed", "unused": ""} {
			if e, err := c.App(2).Get(ctx, shard, key); err != nil || string(e.Value) != want {
				t.Errorf("%q = %q, %v; want %q", key, e.Value, err, want)
			}
		}
	})
}
