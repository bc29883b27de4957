package shardlayout

import (
	"context"

	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/store/driver"
)

// A Declaration is a type's layout as the code states it, before a default count has yielded to a stored one.
type Declaration struct {
	Shards     int
	IsExplicit bool // Shards is not a default
	// Check returns the [ErrLayout] with which a node would refuse the type in a store. It only reads.
	Check func(context.Context, driver.State) error
}

type declaredKey struct{}

func declaredOn(node Components) *syncmap.Map {
	return node(declaredKey{}, func() any { return new(syncmap.Map) }).(*syncmap.Map)
}

// Declare notes the layout of a type that is joining a node.
func Declare(node Components, typ string, d Declaration) { declaredOn(node).Store(typ, d) }

// Declared returns the layouts of a node's types, by name.
func Declared(node Components) map[string]Declaration {
	all := map[string]Declaration{}
	for typ, d := range declaredOn(node).Range {
		all[typ.(string)] = d.(Declaration)
	}
	return all
}
