package shardlayout

import "sync/atomic"

// Components is the method Component of a node.
type Components = func(key any, create func() any) any

type defaultKey string

func defaultOf(node Components, typ string) *atomic.Int64 {
	return node(defaultKey(typ), func() any { return new(atomic.Int64) }).(*atomic.Int64)
}

// SetDefault gives a type another default count on a node, before it joins. Unlike a declared count,
// a default yields to the stored one.
func SetDefault(node Components, typ string, shards int) { defaultOf(node, typ).Store(int64(shards)) }

// Default returns what [SetDefault] has set, or 0.
func Default(node Components, typ string) int { return int(defaultOf(node, typ).Load()) }
