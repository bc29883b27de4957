package shard_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

type measure struct {
	Mode  string
	Reply actor.Reply[int]
}

func (m measure) WithReply(r actor.Reply[int]) any { m.Reply = r; return m }

// withMeasures runs two nodes whose entities reply with the length of their ID.
func withMeasures(t *testing.T, log *slog.Logger, test func(*testing.T, shard.Region, func(id string) actor.Ref[any])) {
	synctest.Test(t, func(t *testing.T) {
		typ := shard.Type[any]{
			Name: "measure", Protocol: wire.MustProtocol[any](wire.Request("measure", measure{})),
			Start: func(*actor.Ctx[any]) (actor.Behavior[any], error) {
				return func(c *actor.Ctx[any], received any) error {
					m := received.(measure)
					switch m.Mode {
					case "panic":
						panic("broken")
					case "silent":
						return nil
					}
					return m.Reply.Send(c, len(c.Name()))
				}, nil
			},
		}
		c := troupetest.New(t, 2, func(n *troupe.Node) (func(string) actor.Ref[any], error) {
			entities, err := shard.Join(n, typ)
			return entities.Ref, err
		}, func(_ int, c *troupe.Config) { c.Log = log })
		for i := range 2 {
			test(t, shard.Regions(c.Node(i))[0], c.App(i))
		}
	})
}

func TestIDLimit(t *testing.T) {
	withMeasures(t, slog.New(slog.DiscardHandler), func(t *testing.T, _ shard.Region, ref func(string) actor.Ref[any]) {
		for _, size := range []int{70_000, shard.MaxID} {
			if got, err := actor.Ask(t.Context(), ref(strings.Repeat("x", size)), measure{}); got != size {
				t.Errorf("an ID of %d bytes: got %d, %v", size, got, err)
			}
		}
		long := ref(strings.Repeat("x", shard.MaxID+1))
		_, err := actor.Ask(t.Context(), long, measure{})
		if ask, ok := errors.AsType[*actor.AskError](err); !ok || !ask.SafeToRetry() {
			t.Errorf("got %v; want an ask that was not handled", err)
		}
		for _, err := range []error{err, long.Tell(t.Context(), measure{})} {
			if !errors.Is(err, shard.ErrLongID) || len(err.Error()) > 500 {
				t.Errorf("got %.600v; want a short ErrLongID", err)
			}
		}
	})
}

func TestIDsInTextAreShortAndEscaped(t *testing.T) {
	check := func(text string) {
		t.Helper()
		if len(text) > 10_000 || strings.ContainsAny(text, "\x1b\u202e") || strings.Contains(text, "\nforged") {
			t.Errorf("got %d bytes: %.400q", len(text), text)
		}
	}
	var log bytes.Buffer
	withMeasures(t, slog.New(slog.NewTextHandler(&log, nil)), func(t *testing.T, region shard.Region, ref func(string) actor.Ref[any]) {
		for _, id := range []string{"a\nforged\x1b[2J\u202e", strings.Repeat("x", 70_000), strings.Repeat("x", 2<<20)} {
			for _, mode := range []string{"panic", "silent"} {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				_, err := actor.Ask(ctx, ref(id), measure{Mode: mode})
				cancel()
				check(err.Error())
			}
			check(fmt.Sprint(ref(id)))
			check(region.Why(t.Context(), id).String())
		}
	})
	for line := range strings.Lines(log.String()) {
		check(line)
	}
}
