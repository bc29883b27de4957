package inbound

// lastTokens has the token of one sender's last request for each shard, or zero. Each request writes one,
// so those of neighboring shards share a page, which keeps them all in the processor's cache.
type lastTokens map[int]*[pageSize]uint64

const (
	pageBits = 4
	pageSize = 1 << pageBits
)

func (t lastTokens) of(shard int) uint64 {
	page := t[shard>>pageBits]
	if page == nil {
		return 0
	}
	return page[shard&(pageSize-1)]
}

func (t lastTokens) set(shard int, token uint64) {
	page := t[shard>>pageBits]
	if page == nil {
		page = new([pageSize]uint64)
		t[shard>>pageBits] = page
	}
	page[shard&(pageSize-1)] = token
}

// all yields the shards that have had a request, in no particular order.
func (t lastTokens) all(yield func(shard int, token uint64) bool) {
	for number, page := range t {
		for i, token := range page {
			if token > 0 && !yield(number<<pageBits+i, token) {
				return
			}
		}
	}
}
