package limithost

import (
	"context"
	"errors"
	"fmt"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity/internal/builtin"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/hosting"
	"github.com/troupe-go/troupe/entity/internal/sandbox"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/limit"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A Limit is a declaration. It belongs to no node.
type Limit struct {
	name    string
	numbers limit.Numbers
	keys    *work.KeyNames // the keys that this process has seen; only their hashes travel
	err     error
}

// Declare returns a limit. [Limit.Join] reports any error in it.
func Declare(name string, numbers limit.Numbers) *Limit {
	l := &Limit{name: name, numbers: numbers, keys: new(work.KeyNames), err: numbers.Check()}
	if !message.IsValidName(name) {
		l.err = errors.New("a limit's name has 1 to 100 letters, digits, - _ and dots")
	}
	return l
}

// Apply puts the work with these settings under one key of the limit.
func (l *Limit) Apply(s *spec.Settings, key string) {
	need := &s.Retry.Need
	s.TwoLimits = s.TwoLimits || need.Limit != "" && need.Limit != l.name
	need.Limit, need.Key = l.name, l.keys.Hash(key)
}

// Join registers the limit on a node.
func (l *Limit) Join(n *troupe.Node, sharding []hosting.Sharding) error {
	if l.err != nil {
		return l.named(l.err)
	}
	return l.named(l.join(n, sharding))
}

func (l *Limit) join(n *troupe.Node, sharding []hosting.Sharding) (err error) {
	h := newHost(l, n)
	h.cluster = n
	h.port, err = extension.Open(n).OpenPort(n, "troupe.limit/"+l.name, h)
	if err != nil {
		return err
	}
	sharding = builtin.OwnSharding(sharding)
	sharding[0].Shards, sharding[0].ShardOf, sharding[0].Idle = 1, nil, -1 // after a passivation, each key would wait for its rate
	err = h.connect(hosting.Join(h.typ, n, sharding...))
	if err != nil {
		h.port.Close()
		return err
	}
	observe.Of(n).Limits.Add(h.stats)
	return nil
}

// hostKey is the key of a limit's host among a Sandbox's components.
type hostKey string

// In is [Limit.Join] for a Sandbox. Another limit of the same name only replaces the declaration.
func (l *Limit) In(s *sandbox.Sandbox) error {
	if l.err != nil {
		return l.named(l.err)
	}
	fresh := newHost(l, s.Node())
	h := s.Node().Component(hostKey(l.name), func() any { return fresh }).(*host)
	if h != fresh {
		h.declared.Store(l)
		return nil
	}
	return l.named(h.connect(s.Join(h.typ, hosting.DefaultIdle)))
}

// Change stores an override through the node with these components, and applies it.
func (l *Limit) Change(ctx context.Context, all work.Components, c limit.Change) error {
	joined := work.EndpointOf(all, l.name).Limit()
	if joined == nil {
		return l.named(callerr.ErrNotJoined)
	}
	return l.named(joined.Change(ctx, c))
}

// named adds the limit's name to an error, which may be nil.
func (l *Limit) named(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("limit %q: %w", l.name, err)
}
