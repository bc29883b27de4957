package main

import (
	"context"
	"log/slog"
	"strconv"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/wire"
)

const hostRole = "host"

// A node is one process's access to the counters.
type node struct {
	*troupe.Node
	region      shard.Region
	write, read call
}

// A call goes to the entity with a number.
type call func(ctx context.Context, i int) error

func idOf(i int) string { return "e" + strconv.Itoa(i) }

// startNode joins the cluster. With the URL of a database, the counters are stored there.
func startNode(ctx context.Context, url string, roles []string, seeds ...string) (_ *node, err error) {
	n := new(node)
	config, join := troupe.Config{NewCluster: "troupe", Roles: roles, Seeds: seeds, Log: slog.New(slog.DiscardHandler)}, n.joinInMemory
	if url != "" {
		config.Seeds, join = nil, n.joinStored
		if config.Store, err = postgres.Open(ctx, postgres.Config{URL: url}); err != nil {
			return nil, err
		}
	}
	if n.Node, err = troupe.Start(ctx, config); err != nil {
		return nil, err
	}
	if err := join(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return n, n.WhenUp(ctx)
}

// Hit is what an entity understands: it counts, and answers with its count.
type Hit struct {
	Reply actor.Reply[int]
}

// WithReply makes Hit a request.
func (h Hit) WithReply(r actor.Reply[int]) Hit { h.Reply = r; return h }

func start(*actor.Ctx[Hit]) (actor.Behavior[Hit], error) {
	hits := 0
	return func(c *actor.Ctx[Hit], h Hit) error {
		hits++
		return h.Reply.Send(c, hits)
	}, nil
}

func (n *node) joinInMemory() error {
	counters, err := shard.Join(n.Node, shard.Type[Hit]{
		Name: "counter", Start: start, Protocol: wire.MustProtocol[Hit](wire.Request("hit", Hit{})),
		Role: hostRole, Idle: -1,
	})
	if err != nil {
		return err
	}
	n.write = func(ctx context.Context, i int) error {
		_, err := actor.Ask(ctx, counters.Ref(idOf(i)), Hit{})
		return err
	}
	n.region, n.read = counters.Region(), n.write
	return nil
}

type counter struct{ Hits int }

func (n *node) joinStored() error {
	typ := entity.Stored[counter]("counter")
	hit := entity.Method(typ, "hit", func(c *counter, _ entity.Ctx, _ entity.None) (int, error) {
		c.Hits++
		return c.Hits, nil
	})
	hits := entity.View(typ, "hits", func(c *counter, _ entity.None) (int, error) { return c.Hits, nil })
	counters, err := typ.Join(n.Node, entity.Sharding{Role: hostRole, Idle: -1})
	if err != nil {
		return err
	}
	n.region = counters.Region()
	n.write = func(ctx context.Context, i int) error {
		_, err := hit(ctx, counters, idOf(i), entity.None{})
		return err
	}
	n.read = func(ctx context.Context, i int) error {
		_, err := hits(ctx, counters, idOf(i), entity.None{})
		return err
	}
	return nil
}
