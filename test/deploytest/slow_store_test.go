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
