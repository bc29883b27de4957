package cql

import "sync"

// cacheGeneration is the weight at which a cache drops its older half. A unit is a few hundred bytes.
const cacheGeneration = 32 << 10

// A Cache is a bounded map that keeps the entries that were put last. Its zero value is empty.
type Cache[K comparable, V any] struct {
	mu           sync.Mutex
	newer, older map[K]weighted[V]
	weight       int // of newer
}

type weighted[V any] struct {
	value  V
	weight int
}

// Get returns the value of a key, or the zero value if it is missing.
func (c *Cache[K, V]) Get(key K) V {
	c.mu.Lock()
	defer c.mu.Unlock()
	if found, ok := c.newer[key]; ok {
		return found.value
	}
	return c.older[key].value
}

// Put stores a value of the usual size.
func (c *Cache[K, V]) Put(key K, value V) { c.PutWeighted(key, value, 1) }

// PutWeighted stores a value that counts as much as weight values of the usual size.
func (c *Cache[K, V]) PutWeighted(key K, value V, weight int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.newer == nil || c.weight >= cacheGeneration {
		c.newer, c.older, c.weight = map[K]weighted[V]{}, c.newer, 0
	}
	c.weight += weight - c.newer[key].weight
	c.newer[key] = weighted[V]{value, weight}
}
