//go:build full || acceptance

package e2e

import (
	"testing"

	"github.com/troupe-go/troupe/internal/testing/inboxtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/sqlite"
)

func TestARepeatAndAnErasureDuringAnOutage(t *testing.T) {
	onEveryStore(t, func(t *testing.T, db store.Store) {
		_, inMemory := db.(*store.Memory) // package deliver has that case, in virtual time
		if !inMemory {
			if _, onSQLite := db.(*sqlite.Store); onSQLite { // it waits in real time
				tier.Need(t, tier.Long)
			}
			inboxtest.RunOutage(t, db)
		}
	})
}
