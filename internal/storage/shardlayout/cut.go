package shardlayout

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strconv"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Cut has the last event position of each shard at one change of the layout. An entity's events up
// to it and those after it may be in different shards. A missing shard has no events of the layout
// that the change ended.
type Cut map[string]int64

const (
	cutsShard = "cuts"
	cutKey    = "%06d/%03d" // the generation that the cut begins, and the page
	cutPage   = 1 << 14     // shards, which keeps a page below driver.MaxValue
)

// WriteCut stores the cut that ends a layout. It keeps the pages that exist, and their number depends
// only on the layout, so a late call cannot add the events of the next one.
func WriteCut(ctx context.Context, db driver.State, ring driver.TypeID, old Record, last []driver.Offset) error {
	pages := make([]Cut, (2*old.Shards+cutPage-1)/cutPage)
	for i := range pages {
		pages[i] = Cut{}
	}
	for _, o := range last {
		if n, err := strconv.Atoi(o.Shard); err == nil && -old.Shards <= n && n < old.Shards {
			pages[(n+old.Shards)/cutPage][o.Shard] = o.Head
		}
	}
	owner := driver.Ownership{Shard: ring.Shard(cutsShard), Epoch: driver.Epoch{Term: 1}}
	for i, page := range pages {
		value, _ := json.Marshal(page) // it has only strings and numbers
		_, err := db.Put(ctx, owner, fmt.Sprintf(cutKey, old.Generation+1, i), 0, value)
		if err != nil && !errors.Is(err, store.ErrConflict) {
			return err
		}
	}
	return nil
}

// Cuts holds what has been read of a type's cuts. The zero value has none.
type Cuts struct {
	All []Cut // oldest first

	lastKey        string
	lastGeneration int
}

// Update reads the pages that were stored since the last call.
func (c *Cuts) Update(ctx context.Context, db driver.State, ring driver.TypeID) error {
	for {
		entries, err := db.List(ctx, ring.Shard(cutsShard), c.lastKey, driver.MaxPage)
		if err != nil || len(entries) == 0 {
			return err
		}
		for _, e := range entries {
			if err := c.add(e); err != nil {
				return fmt.Errorf("unreadable cut %.80q of type %s: %w", e.Key, ring.Type, err)
			}
		}
	}
}

func (c *Cuts) add(e driver.Entry) error {
	var generation, page int
	if _, err := fmt.Sscanf(e.Key, cutKey, &generation, &page); err != nil {
		return err
	}
	var positions Cut
	if err := json.Unmarshal(e.Value, &positions); err != nil {
		return err
	}
	if len(c.All) == 0 || generation != c.lastGeneration {
		c.All, c.lastGeneration = append(c.All, Cut{}), generation
	}
	maps.Copy(c.All[len(c.All)-1], positions)
	c.lastKey = e.Key
	return nil
}
