// Package indexrows groups the rows of the SQL stores' indexes.
package indexrows

import (
	"bytes"

	"github.com/troupe-go/troupe/store/driver"
)

// Add adds a row of an entity to its entries. The rows come ordered by index and key, and row has no Keys.
func Add(all []driver.IndexEntries, row driver.IndexEntries, key string) []driver.IndexEntries {
	if len(all) == 0 || all[len(all)-1].Index != row.Index {
		all = append(all, row)
	}
	last := &all[len(all)-1]
	last.Keys = append(last.Keys, key)
	if !bytes.Equal(last.Value, row.Value) { // one of them is damaged
		last.Value = nil
	}
	return all
}
