package quic_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/transport/quic"
)

const (
	oldSecret, newSecret = "the secret before the rotation", "the secret after the rotation"
	bothSecrets          = `{"secrets": ["` + oldSecret + `", "` + newSecret + `"]}`
)

var (
	echoes = entity.InMemory[int]("echo")
	echo   = entity.Method(echoes, "echo", func(_ *int, _ entity.Ctx, n int) (int, error) { return n, nil })
)

// A rotation is a cluster on real sockets in which each node has its own secret file.
type rotation struct {
	t         *testing.T
	ctx       context.Context
	transport transport.Transport
	seeds     []string
}

type rotatingNode struct {
	*troupe.Node
	client *entity.Client[int]
	file   string
}

func (r *rotation) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rotation) await(what string, holds func() bool) {
	r.t.Helper()
	for !holds() {
		if time.Sleep(10 * time.Millisecond); r.ctx.Err() != nil {
			r.t.Fatalf("timeout: %s", what)
		}
	}
}

func (r *rotation) launch(secrets string) rotatingNode {
	const quick = 50 * time.Millisecond
	file := filepath.Join(r.t.TempDir(), "secret")
	r.check(os.WriteFile(file, []byte(secrets), 0o600))
	c := troupe.Config{Transport: r.transport, SecretFile: file, Seeds: r.seeds, Log: slog.New(slog.DiscardHandler)}
	c.Times.InitialDelay, c.Times.Gossip, c.Times.LeaderActions, c.Times.JoinRetry = quick, quick, quick, quick
	n, err := troupe.Start(r.ctx, c)
	r.check(err)
	r.t.Cleanup(n.Kill)
	client, err := echoes.Join(n, entity.Sharding{Shards: 8})
	r.check(err)
	return rotatingNode{n, client, file}
}

// visit has a new node join, call every shard and leave, which needs new links in both directions.
func (r *rotation) visit(secrets string) {
	n := r.launch(secrets)
	r.check(n.WhenUp(r.ctx))
	for i := range 16 {
		_, err := echo(r.ctx, n.client, fmt.Sprint(i), i)
		r.check(err)
	}
	r.check(n.Leave(r.ctx))
}

func (r *rotation) write(content string, want int, usable bool, nodes ...rotatingNode) {
	for _, n := range nodes {
		r.check(os.WriteFile(n.file, []byte(content), 0o600))
	}
	for _, n := range nodes {
		r.await("the file is read", func() bool {
			return n.Links().Secrets.Count == want && usable != strings.Contains(n.Why().String(), "the secret file")
		})
	}
}

func TestSecretRotationUnderLoad(t *testing.T) {
	tier.Need(t, tier.Full)
	for name, network := range map[string]transport.Transport{"TCP": transport.TCP{}, "QUIC": quic.Transport{}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			rotate(&rotation{t: t, ctx: ctx, transport: network})
		})
	}
}

func rotate(r *rotation) {
	a := r.launch(oldSecret)
	r.seeds = []string{a.ID().Address.String()}
	b := r.launch(oldSecret)
	r.check(b.WhenUp(r.ctx))

	load, stop := context.WithCancel(r.ctx)
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop()
	for _, n := range []rotatingNode{a, b, a, b} {
		callers.Go(func() {
			calls := 0
			for ; load.Err() == nil; calls++ {
				if got, err := echo(r.ctx, n.client, fmt.Sprint(calls%32), calls); err != nil || got != calls {
					r.t.Errorf("call %d: %d, %v", calls, got, err)
					return
				}
				time.Sleep(time.Millisecond)
			}
			r.t.Logf("%d calls", calls)
		})
	}

	r.write(bothSecrets[:40], 1, false, a)
	r.write(bothSecrets, 2, true, b)
	r.visit(oldSecret)
	r.write(bothSecrets, 2, true, a)
	r.write(newSecret[:20], 2, false, a, b)
	r.visit(newSecret)
	r.write(newSecret, 1, true, a, b)
	r.visit(bothSecrets)

	stale := r.launch(oldSecret)
	r.await("the old secret is refused", func() bool { return strings.Contains(stale.Why().String(), "another shared secret") })
}
