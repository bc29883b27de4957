// Package onemessage gives one message type to shard.Join. Its compilation is measured.
package onemessage

import (
	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/wire"
)

type Add struct {
	By    int
	Reply actor.Reply[int]
}

func (m Add) WithReply(r actor.Reply[int]) Add { m.Reply = r; return m }

func JoinAdd(n *troupe.Node, start actor.Start[Add]) (*shard.Entities[Add], error) {
	protocol := wire.MustProtocol[Add](wire.Request("add", Add{}))
	return shard.Join(n, shard.Type[Add]{Name: "add", Start: start, Protocol: protocol})
}
