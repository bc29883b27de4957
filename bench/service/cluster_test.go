package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
)

// A cluster has the service's nodes behind a load balancer. As pods do, each new node gets a new address.
type cluster struct {
	*service
	meter
	t       *testing.T
	network *transport.Memory
	connect func() (store.Store, error)
	delay   atomic.Pointer[func(sql string) time.Duration] // that a request to PostgreSQL takes besides, as for a disk
	ports   atomic.Int64
	placed  int // the most shards that skew has counted, since some may be moving

	nodes sync.Mutex
	all   []*node
	ready []*node // oldest first
}

// run gives f a cluster with the counting store.
func run(t *testing.T, sh shape, f func(t *testing.T, w *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		w := &cluster{t: t, service: newService(sh), meter: meter{counts: counts{}}, network: transport.NewMemory()}
		w.connect = newModel(&w.meter).connect
		t.Cleanup(func() { w.kill(w.all...); time.Sleep(15 * time.Minute) })
		f(t, w)
	})
}

// A tap keeps the endpoint of a node, for its counters.
type tap struct {
	transport.Transport
	of *node
}

func (p tap) Listen(c context.Context, cfg transport.Config, h peerlink.Handler) (_ transport.Endpoint, err error) {
	p.of.links, err = p.Transport.Listen(c, cfg, h)
	return p.of.links, err
}

// add starts a node, and gives it to the load balancer once it is Up and has registered its types.
func (w *cluster) add(version string) (err error) {
	n := new(node)
	if n.db, err = w.connect(); err != nil {
		return err
	}
	cfg := troupe.Config{Listen: fmt.Sprint("127.0.0.1:", 20000+w.ports.Add(1)*7919%10007), Transport: tap{w.network, n}, Store: n.db, AppVersion: version}
	if *logging {
		cfg.Log = slog.New(slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{Level: slog.LevelWarn}))
	}
	if n.Node, err = troupe.Start(bg, cfg); err != nil {
		closeStore(n.db)
		return err
	}
	w.nodes.Lock()
	w.all = append(w.all, n)
	w.nodes.Unlock()
	err = w.join(n, func(e shard.Event) {
		if e.Kind == shard.EntityStarted {
			w.meter.add("entities started", 1)
		} else if e.Kind == shard.HomeLearned && e.Node == n.ID() {
			w.meter.add("shards started", 1)
		}
	})
	c, cancel := context.WithTimeout(bg, 2*time.Minute)
	defer cancel()
	if err = cmp.Or(err, n.WhenUp(c)); err != nil {
		return err
	}
	if !eventually(time.Minute, func() bool {
		return !slices.ContainsFunc(shard.Regions(n.Node), func(r shard.Region) bool { return !r.Registered() })
	}) {
		return errors.New("a node has not registered")
	}
	w.nodes.Lock()
	defer w.nodes.Unlock()
	w.ready = append(w.ready, n)
	return nil
}

// start adds nodes at even intervals within a time, and waits until all see each other as Up.
func (w *cluster) start(nodes int, version string, within time.Duration) {
	w.t.Helper()
	parallel(w.t, nodes, nodes, func(i int) error {
		time.Sleep(within * time.Duration(i) / time.Duration(nodes))
		return w.add(version)
	})
	for _, n := range w.serving() {
		for _, other := range w.serving() {
			eventually(10*time.Second, func() bool { m, _ := n.View().Member(other.ID()); return m.Status == troupe.Up })
		}
	}
}

func (w *cluster) serving() []*node {
	w.nodes.Lock()
	defer w.nodes.Unlock()
	return w.ready
}

func (w *cluster) anyNode() *node { all := w.serving(); return all[rand.N(len(all))] }

func (w *cluster) withdraw(n *node) {
	w.nodes.Lock()
	defer w.nodes.Unlock()
	w.ready = slices.DeleteFunc(slices.Clone(w.ready), func(other *node) bool { return other == n })
}

func (w *cluster) leave(nodes ...*node) {
	w.t.Helper()
	parallel(w.t, len(nodes), len(nodes), func(i int) error {
		w.withdraw(nodes[i])
		eventually(5*time.Second, func() bool { return nodes[i].calls.Load() == 0 })
		defer closeStore(nodes[i].db)
		return nodes[i].Leave(bg)
	})
}

func (w *cluster) kill(nodes ...*node) {
	parallel(w.t, len(nodes), len(nodes), func(i int) error {
		w.withdraw(nodes[i])
		nodes[i].Kill()
		closeStore(nodes[i].db)
		return nil
	})
}

// silence ends nodes as the loss of a zone does: no connection is refused or reset.
func (w *cluster) silence(nodes ...*node) {
	for _, n := range nodes {
		for _, other := range w.serving() {
			w.network.Cut(n.ID().Address, other.ID().Address)
			w.network.Cut(other.ID().Address, n.ID().Address)
		}
	}
	w.kill(nodes...)
}

func closeStore(db store.Store) {
	if c, ok := db.(io.Closer); ok {
		_ = c.Close()
	}
}

// roll replaces the nodes, youngest first and some at a time. The new ones are ready before the old ones leave.
func (w *cluster) roll(version string, atOnce int) {
	const pause = time.Second
	old := slices.Clone(w.serving())
	slices.Reverse(old)
	for wave := range slices.Chunk(old, atOnce) {
		w.start(len(wave), version, 0)
		w.leave(wave...)
		time.Sleep(pause)
	}
}

// touch makes one operation on each of some entities.
func (w *cluster) touch(entities int, op operation) {
	w.t.Helper()
	parallel(w.t, entities, 200, func(i int) error { return op(w.anyNode(), i) })
}

// skew is the most shards of entity types on one node, as a multiple of the mean.
func (w *cluster) skew() float64 {
	nodes, most, total := w.serving(), 0, 0
	for _, n := range nodes {
		hosted := 0
		for _, c := range n.entities[:min(2, len(n.entities))] {
			hosted += len(c.Region().Hosted())
		}
		most, total = max(most, hosted), total+hosted
	}
	w.placed = max(w.placed, total, 1)
	return float64(most*len(nodes)) / float64(w.placed)
}

// worstSkew samples the skew while f runs.
func (w *cluster) worstSkew(f func()) (worst float64) {
	done := make(chan struct{})
	go func() { defer close(done); f() }()
	for {
		select {
		case <-done:
			return max(worst, w.skew())
		case <-time.After(time.Second):
			worst = max(worst, w.skew())
		}
	}
}

// during returns what is counted while f runs.
func (w *cluster) during(f func()) counts {
	traffic := func() (frames, bytes int) {
		w.nodes.Lock()
		defer w.nodes.Unlock()
		for _, n := range w.all {
			s := n.links.Stats()
			frames, bytes = frames+int(s.Control.SentFrames+s.User.SentFrames), bytes+int(s.Control.SentBytes+s.User.SentBytes)
		}
		return frames, bytes
	}
	frames, bytes := traffic()
	w.mu.Lock()
	w.counts = counts{"frames": -frames, "bytes": -bytes}
	w.mu.Unlock()
	f()
	frames, bytes = traffic()
	w.meter.add("frames", frames)
	w.meter.add("bytes", bytes)
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.counts)
}
