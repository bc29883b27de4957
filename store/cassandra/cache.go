package cassandra

import "sync"

// cacheGeneration is the weight at which a cache drops its older half. A unit is a few hundred bytes.
const cacheGeneration = 32 << 10

// A cache is a bounded map that keeps the entries that were put last. Its zero value is empty.
type cache[K comparable, V any] struct {
	mu           sync.Mutex
	newer, older map[K]weighted[V]
	weight       int // of newer
}

type weighted[V any] struct {
	value  V
	weight int
}

// get returns the zero value for a missing key.
func (c *cache[K, V]) get(key K) V {
	c.mu.Lock()
	defer c.mu.Unlock()
	if found, ok := c.newer[key]; ok {
		return found.value
	}
	return c.older[key].value
}

func (c *cache[K, V]) put(key K, value V) { c.putWeighted(key, value, 1) }

func (c *cache[K, V]) putWeighted(key K, value V, weight int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.newer == nil || c.weight >= cacheGeneration {
		c.newer, c.older, c.weight = map[K]weighted[V]{}, c.newer, 0
	}
	c.weight += weight - c.newer[key].weight
	c.newer[key] = weighted[V]{value, weight}
}
