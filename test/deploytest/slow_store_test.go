//go:build full || acceptance

package deploytest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
)

// A node must read the records before it saves an entity with an unknown field, even if that field is unset.
func TestASlowStoreRefusesNoSaveAfterARollback(t *testing.T) {
	atSite(t, func(s *site) {
		for i := range 20 { // their records take two rounds of requests
			host(s, entity.Stored[int](fmt.Sprint("other", i))).stop()
		}
		rolledBack(s).stop()
		s.db.latency.Store(int64(1500 * time.Millisecond))
		old := host(s, cartsOf[plainCart]())
		old.client = old.client.WithTimeout(time.Minute)
		if err := old.do("joe", addOne); err != nil {
			t.Errorf("the save of an entity without data in the field gives: %v", err)
		}
		wantText(t, old.do("ann", addOne), "would erase")
	})
}

// A program that saves an entity and leaves at once must still protect that entity from the next build.
func TestABriefRunIsRecorded(t *testing.T) {
	type renamedCart struct{ Sum int }
	atSite(t, func(s *site) {
		s.db.latency.Store(int64(200 * time.Millisecond))
		n := s.node()
		must(entity.Stored[int]("first").Join(n))
		must(0, n.WhenUp(s.Context()))
		carts := entity.Stored[struct{ Total int }]("cart")
		add := entity.Method(carts, "add", func(c *struct{ Total int }, _ entity.Ctx, cents int) (int, error) {
			c.Total += cents
			return c.Total, nil
		})
		must(add(s.Context(), must(carts.Join(n)), "ann", 250))
		must(0, n.Leave(s.Context()))

		_, err := entity.Stored[renamedCart]("cart").Join(s.node())
		wantText(s.T, err, "field Total is gone")
	})
}
