// Package twomessages gives two message types to shard.Join. Its compilation is measured.
package twomessages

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

type Say struct {
	Text  string
	Reply actor.Reply[int]
}

func (m Say) WithReply(r actor.Reply[int]) Say { m.Reply = r; return m }

func JoinSay(n *troupe.Node, start actor.Start[Say]) (*shard.Entities[Say], error) {
	protocol := wire.MustProtocol[Say](wire.Request("say", Say{}))
	return shard.Join(n, shard.Type[Say]{Name: "say", Start: start, Protocol: protocol})
}
