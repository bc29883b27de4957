package shard

import (
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/store/driver"
)

// internals has the operations for Troupe's other packages, which reach it through the bridge in [State].
// Package shardhook documents them.
type internals struct{}

type bridge = extension.Bridge[internals]

// LocalOf takes an *Entities of any message type.
func (internals) LocalOf(entities interface{ local() any }) any { return entities.local() }

// DraftsOf takes one too.
func (internals) DraftsOf(entities interface{ drafts() any }) any { return entities.drafts() }

// DecodePlainWith takes one too, and a decoder for its type.
func (internals) DecodePlainWith(entities interface{ decodePlainWith(any) }, decoder any) {
	entities.decodePlainWith(decoder)
}

// OwnerOf takes the door and the name of an actor.
func (internals) OwnerOf(door any, id string) (driver.Owner, error) {
	f, err := fenceOf(door, id)
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (internals) CheckID(id string) error { return checkID(id) }

func (internals) Drained(n *troupe.Node) bool { return joinedOn(n).isDrained() }

func (internals) SlowAfter() time.Duration { return listedAfter }
