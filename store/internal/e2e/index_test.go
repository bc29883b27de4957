//go:build full || acceptance

package e2e

import (
	"testing"

	"github.com/troupe-go/troupe/internal/testing/indextest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/sqlite"
)

func TestIndexesUnderRandomOperations(t *testing.T) {
	onEveryStore(t, func(t *testing.T, db store.Store) {
		_, inMemory := db.(*store.Memory) // package entity has that case, in virtual time
		if !inMemory {
			if _, onSQLite := db.(*sqlite.Store); onSQLite {
				tier.Need(t, tier.Long)
			}
			indextest.Run(t, db, 1)
		}
	})
}

func TestIndexBesideBadRecords(t *testing.T) {
	onEveryStore(t, func(t *testing.T, db store.Store) {
		_, inMemory := db.(*store.Memory) // package entity has that case, in virtual time
		if !inMemory {
			if _, onSQLite := db.(*sqlite.Store); onSQLite { // it waits in real time
				tier.Need(t, tier.Long)
			}
			indextest.RunWithBadRecords(t, db, tier.Size(100, 10_000))
		}
	})
}

func TestTransactionActsAsOneSequenceOnEveryStore(t *testing.T) {
	onEveryStore(t, func(t *testing.T, db store.Store) {
		_, inMemory := db.(*store.Memory) // package entity has that case, in virtual time
		if !inMemory {
			indextest.RunNestedCalls(t, db)
		}
	})
}
