package outbound

import "sync/atomic"

// outlets has the outlets of all shards side by side. Each message needs one, and inside their routes
// they would lie too far apart to stay in the processor's cache. Pages are made on first use.
type outlets struct {
	offset int // makes the lowest number of a shard zero; a ShardFunc may give negative ones
	pages  []atomic.Pointer[outletPage]
}

const outletsPerPage = 32

type outletPage [outletsPerPage]outlet

func newOutlets(shards int) outlets {
	return outlets{offset: shards, pages: make([]atomic.Pointer[outletPage], 2*shards/outletsPerPage+1)}
}

// find returns nil for a shard that does not exist, and may do so for one that has no route.
func (all *outlets) find(shard int) *outlet {
	i := uint(shard + all.offset)
	if i/outletsPerPage >= uint(len(all.pages)) {
		return nil
	}
	page := all.pages[i/outletsPerPage].Load()
	if page == nil {
		return nil
	}
	return &page[i%outletsPerPage]
}

// of returns the outlet of a shard that exists.
func (all *outlets) of(s *Sender, shard int) *outlet {
	if o := all.find(shard); o != nil {
		return o
	}
	page, number := new(outletPage), (shard+all.offset)/outletsPerPage
	for i := range page {
		page[i].sender, page[i].shard = s, number*outletsPerPage+i-all.offset
	}
	all.pages[number].CompareAndSwap(nil, page)
	return all.find(shard)
}
