//go:build full || acceptance

package nodetest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/wire"
)

type fetch struct {
	Size  int
	Pad   []byte
	Reply actor.Reply[[]byte]
}

func (f fetch) WithReply(r actor.Reply[[]byte]) fetch { f.Reply = r; return f }

var (
	fetchProtocol = wire.MustProtocol[fetch](wire.Request("fetch", fetch{}))
	errNoFunds    = wire.RegisterError("test.no-funds", errors.New("no funds"))
)

// serveFetch serves an actor on host. It returns a local ref and one for the node from.
func serveFetch(t *testing.T, host, from *troupe.Node, b actor.Behavior[fetch]) (local, remote actor.Ref[fetch]) {
	t.Helper()
	local, err := actor.Spawn(host, "", func(*actor.Ctx[fetch]) (actor.Behavior[fetch], error) { return b, nil })
	if err != nil {
		t.Fatal(err)
	}
	if err := troupe.Serve(host, local.String(), local, fetchProtocol); err != nil {
		t.Fatal(err)
	}
	return local, troupe.Remote(from, host.ID(), local.String(), fetchProtocol)
}

func sendBytes(c *actor.Ctx[fetch], m fetch) error { return m.Reply.Send(c, make([]byte, m.Size)) }

func fetchWithin(ref actor.Ref[fetch], size int, d time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	got, err := actor.Ask(ctx, ref, fetch{Size: size})
	if err == nil && len(got) != size {
		return fmt.Errorf("%d bytes, want %d", len(got), size)
	}
	return err
}

func TestLargeRepliesAllArrive(t *testing.T) {
	for _, tt := range []struct {
		asks  int
		leave bool
	}{{200, true}, {400, false}} { // 400 exceed what the host keeps, so its actor waits
		inWorld(t, func(t *testing.T, w *world) {
			nodes := w.startAll(2)
			_, ref := serveFetch(t, nodes[1], nodes[0], sendBytes)
			w.net.Delay(nodes[1].ID().Address, nodes[0].ID().Address, 10*time.Millisecond)
			var all sync.WaitGroup
			for range tt.asks {
				all.Go(func() {
					if err := fetchWithin(ref, 512<<10, time.Minute); err != nil {
						t.Error(err)
					}
				})
			}
			if time.Sleep(50 * time.Millisecond); tt.leave {
				if err := nodes[1].Leave(t.Context()); err != nil {
					t.Error(err)
				}
			}
			all.Wait()
		})
	}
}

func TestReplyLostInALinkResetIsResent(t *testing.T) {
	for _, size := range []int{1, 5000, 200_000} {
		inWorld(t, func(t *testing.T, w *world) {
			nodes := w.startAll(3)
			host, asker := nodes[1].ID().Address, nodes[0].ID().Address
			_, ref := serveFetch(t, nodes[1], nodes[0], sendBytes)
			if err := fetchWithin(ref, size, time.Second); err != nil {
				t.Fatal(err)
			}
			w.net.Cut(host, asker)
			time.AfterFunc(300*time.Millisecond, func() { w.net.Reset(host, asker); w.net.Heal(host, asker) })
			if err := fetchWithin(ref, size, 2*time.Second); err != nil {
				t.Errorf("%d bytes: %v", size, err)
			}
		})
	}
}

func TestOversizedInputIsRefusedOnEveryNode(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.change = func(c *troupe.Config) { c.MaxFrame = 100_000 }
		nodes := w.startAll(2)
		for _, host := range nodes {
			_, ref := serveFetch(t, host, nodes[0], sendBytes)
			err := fetchWithin(ref, 100_000, time.Millisecond)
			if !errors.Is(err, transport.ErrTooLarge) || !errors.Is(err, troupe.ErrReplyLost) || actor.FateOf(err) != actor.Handled {
				t.Errorf("reply: %v", err)
			}
			if err := ref.Tell(t.Context(), fetch{Pad: make([]byte, 100_000)}); !errors.Is(err, transport.ErrTooLarge) {
				t.Errorf("tell: %v", err)
			}
		}
	})
}

func TestOutcomeDescribesTheCallersRequest(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		nodes := w.startAll(2)
		nobody := troupe.Remote(nodes[1], nodes[0].ID(), "nobody", fetchProtocol)
		for _, tt := range []struct {
			remote bool
			want   actor.Fate // Handled for a returned error; Reply.Fail is an answer and has none
		}{{false, actor.Unknown}, {true, actor.Unknown}, {false, actor.Handled}, {true, actor.Handled}} {
			ref, remote := serveFetch(t, nodes[1], nodes[0], func(c *actor.Ctx[fetch], m fetch) error {
				err := fetchWithin(nobody, 0, time.Second)
				if actor.FateOf(err) != actor.NotHandled {
					t.Errorf("inner ask: %v, want not handled", err)
				}
				if err = fmt.Errorf("%w: %w", errNoFunds, err); tt.want == actor.Handled {
					return err
				}
				return m.Reply.Fail(c, err)
			})
			if tt.remote {
				ref = remote
			}
			err := fetchWithin(ref, 0, time.Second)
			if ask, ok := errors.AsType[*actor.AskError](err); ok && ask.SafeToRetry() || actor.FateOf(err) != tt.want {
				t.Errorf("%+v: outcome %v in %v", tt, actor.FateOf(err), err)
			}
			if !errors.Is(err, errNoFunds) || !errors.Is(err, troupe.ErrNotServed) {
				t.Errorf("%+v: a cause is missing in %v", tt, err)
			}
		}
	})
}

type pairWarnings struct{ atomic.Int32 }

func (p *pairWarnings) Write(line []byte) (int, error) {
	if strings.Contains(string(line), `WARN msg="two nodes without a store`) {
		p.Add(1)
	}
	return len(line), nil
}

func TestTwoNodesWithoutAStoreWarn(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var log pairWarnings
		w.change = func(c *troupe.Config) { c.Log = slog.New(slog.NewTextHandler(&log, nil)) }
		w.startAll(2)
		time.Sleep(time.Minute)
		if got := log.Load(); got != 2 {
			t.Errorf("%d warnings, want one from each node", got)
		}
	})
}
