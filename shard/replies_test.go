//go:build full || acceptance

package shard_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// A download is answered with Size bytes. With Via, the entity asks that one and fails.
type download struct {
	Size   int
	Via    string
	Return bool
	Reply  actor.Reply[[]byte]
}

func (d download) WithReply(r actor.Reply[[]byte]) any { d.Reply = r; return d }

// startDownloads hosts all entities on node 0.
func startDownloads(t *testing.T) *troupetest.Cluster[*shard.Entities[any]] {
	return troupetest.New(t, 3, func(n *troupe.Node) (files *shard.Entities[any], err error) {
		handle := func(c *actor.Ctx[any], received any) error {
			m := received.(download)
			if m.Via == "" {
				return m.Reply.Send(c, make([]byte, m.Size))
			}
			_, err := actor.Ask(c, files.Ref(m.Via), download{})
			if actor.FateOf(err) != actor.NotHandled {
				t.Errorf("inner ask: %v, want not handled", err)
			}
			if err = fmt.Errorf("debited, then: %w", err); m.Return {
				return err
			}
			return m.Reply.Fail(c, err)
		}
		return shard.Join(n, shard.Type[any]{
			Name: "file", Role: "host", Protocol: wire.MustProtocol[any](wire.Request("download", download{})),
			Start: func(c *actor.Ctx[any]) (actor.Behavior[any], error) {
				if c.Name() == "broken" {
					return nil, errors.New("cannot start")
				}
				return handle, nil
			},
		})
	}, func(i int, cfg *troupe.Config) {
		if i == 0 {
			cfg.Roles = []string{"host"}
		}
	})
}

func TestInnerOutcomeDoesNotReachTheCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startDownloads(t)
		for i := range 4 {
			_, err := actor.Ask(t.Context(), c.App(i%2).Ref(fmt.Sprint(i)), download{Via: "broken", Return: i >= 2})
			if ask, ok := errors.AsType[*actor.AskError](err); err == nil || ok && ask.SafeToRetry() || errors.Is(err, actor.ErrNotHandled) {
				t.Errorf("case %d: %v, want an error that is not safe to retry", i, err)
			}
		}
	})
}

func TestEntityRepliesSurviveAFullLinkAndAReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startDownloads(t)
		fetch := func(count, size int) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			var all sync.WaitGroup
			for i := range count {
				all.Go(func() {
					if got, err := actor.Ask(ctx, c.App(1).Ref(fmt.Sprint(i)), download{Size: size}); len(got) != size {
						t.Errorf("%d bytes, %v; want %d", len(got), err, size)
					}
				})
			}
			all.Wait()
		}
		fetch(200, 1)
		net, host, asker := c.Network(), c.Address(0), c.Address(1)
		for count, size := range map[int]int{1: 5000, 200: 512 << 10} {
			net.Cut(host, asker)
			time.AfterFunc(300*time.Millisecond, func() { net.Reset(host, asker); net.Heal(host, asker) })
			fetch(count, size)
		}
	})
}
