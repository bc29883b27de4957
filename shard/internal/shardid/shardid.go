// Package shardid maps entity IDs to shard numbers.
package shardid

import (
	"fmt"
	"hash/fnv"
	"strconv"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/placement"
)

// Fingerprint of a ShardFunc: two that differ in where they put some of these ids
// differ here.
func Fingerprint(f placement.ShardFunc, shards int) uint32 {
	h := fnv.New32a()
	for id := range Probes {
		fmt.Fprintf(h, "%d ", f(id, shards))
	}
	return h.Sum32()
}

// Of calls f and turns a panic into an error, since IDs may come from anywhere.
func Of(f placement.ShardFunc, id string, shards int) (number int, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("ShardOf panics for %.80q, with %d shards: %v: %w", id, shards, p, ErrShardNumber)
		}
	}()
	return f(id, shards), nil
}

// Probes yields ids of the kinds that there are.
func Probes(yield func(id string) bool) {
	for i := range 8 {
		for _, form := range [...]string{"%d", "#chat-%d", "user/%03d@example.com", "6f1d2c3b-9a7e-4d5f-8b60-%012x"} {
			if !yield(fmt.Sprintf(form, 7919*i+1)) {
				return
			}
		}
	}
}

// Parse reads the text that travels; ok is false unless it is that of one
// of so many shards, or of a negative number that a ShardFunc may give.
func Parse(text string, shards int) (number int, ok bool) {
	number, err := strconv.Atoi(text)
	return number, err == nil && strconv.Itoa(number) == text && -shards <= number && number < shards
}

// Shard counts.
const (
	DefaultShards     = 1000
	DefaultRingShards = 300
	MaxShards         = shardlayout.MaxShards
)

// ErrShardNumber is documented in package shard.
const ErrShardNumber = actor.Error("shard: number of the shard out of range")
