package mux

import (
	"sync"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/internal/cluster/node"
)

// OpenChannels opens a port whose records travel in channels. The caller starts the set with that
// port, and gives it each view.
//
// The port stays open while the node is paused, so that replies and acknowledgements still arrive.
// The handler must call [Port.AwaitResume] before it takes a request.
func (n *Mux) OpenChannels(name string, h channel.Handler) (*channel.Set, *Port, error) {
	set := channel.NewSet(channel.Config{
		Self: n.Self, CallOnly: n.CallOnly, Lanes: n.lanes, Offset: fields.Hash(name) >> 1, Queue: n.queue, Done: n.loopback.closed,
		Discard: func(member.ID, error) { n.Drops.Add(node.DropBadEnvelope) },
	}, h)
	port, err := n.Open(name, set, true)
	if err != nil {
		return nil, nil, err
	}
	n.sets.mu.Lock()
	defer n.sets.mu.Unlock()
	n.sets.all = append(n.sets.all, set)
	return set, port, nil
}

type channelSets struct {
	mu  sync.Mutex
	all []*channel.Set
}

// Links returns the links of all ports that OpenChannels has opened.
func (n *Mux) Links() (all []*channel.Link) {
	n.sets.mu.Lock()
	defer n.sets.mu.Unlock()
	for _, set := range n.sets.all {
		all = append(all, set.Links()...)
	}
	return all
}
