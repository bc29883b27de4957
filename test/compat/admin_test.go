//go:build full || acceptance

package compat

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/wire"
)

// An adminRequest has the fields of all requests that the release sends to another node's
// sharding admin actor. A receiver skips the fields that it does not know.
type adminRequest struct {
	Type, Shard string
	On          bool
	Relocation  struct{ Shard string }
	Reply       actor.Reply[struct{}] `cbor:"-"`
}

func (m adminRequest) WithReply(r actor.Reply[struct{}]) adminRequest { m.Reply = r; return m }

func askAdmin(ctx context.Context, from, to *troupe.Node, name string, m adminRequest) error {
	p := wire.MustProtocol[adminRequest](wire.Request(name, adminRequest{}))
	_, err := actor.Ask(ctx, troupe.Remote(from, to.ID(), "troupe.shards", p), m)
	return err
}

func TestAdminRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		server, client, frames := startPair(t, troupe.Config{})
		join(t, server, shard.Type[save]{})
		accounts := join(t, client, shard.Type[save]{})
		time.Sleep(5 * time.Second)
		for _, id := range []string{"ann", "bob", "cat"} {
			_, err := actor.Ask(ctx, accounts.Ref(id), save{})
			check(t, err)
		}
		region := shard.Regions(client)[0]
		region.Why(ctx, "ann")
		frames.wantStrings(t, "troupe.call", "Type", "Shard")
		check(t, region.Move(ctx, region.ShardOf("ann"), server.ID().Address))
		frames.wantStrings(t, "troupe.call", "Relocation", "To", "Now", "Release")
		time.Sleep(5 * time.Second)

		check(t, askAdmin(ctx, client, server, "troupe.shard.stats", adminRequest{Type: "account"}))
		frames.wantStrings(t, "troupe.call", "Hosts", "Registered", "Shards", "Shard", "Entities", "Waiting", "Overdue")

		move := adminRequest{Type: "account"}
		move.Relocation.Shard = "none"
		if err := askAdmin(ctx, client, server, "troupe.shard.relocate", move); !errors.Is(err, shard.ErrNoShard) {
			t.Errorf("relocate an unknown shard: %v; want ErrNoShard", err)
		}
		check(t, askAdmin(ctx, client, server, "troupe.shard.drain", adminRequest{On: true}))
		if !shardhook.Drained(server) {
			t.Error("the node is not drained")
		}
		check(t, shard.Resume(ctx, client, server.ID()))
	})
}

func TestAdminReportOfWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, client, frames := startPair(t, troupe.Config{})
		accounts := join(t, server, shard.Type[save]{Role: "absent"})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := actor.Ask(ctx, accounts.Ref("ann"), save{}); err == nil {
			t.Fatal("an entity answered although no node has its role")
		}
		check(t, askAdmin(t.Context(), client, server, "troupe.shard.account", adminRequest{Type: "account", Shard: "737"}))
		frames.wantStrings(t, "troupe.call",
			"Home", "State", "Deciders", "Waits", "Wait", "For", "Left",
			"What", "On", "Why", "Act", "Since", "Until")
	})
}
