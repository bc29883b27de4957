package replica_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/replica"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

type (
	counter = *replica.Key[crdt.GCounter]
	cluster = *troupetest.Cluster[counter]
	words   = crdt.ORSet[string]
)

func increment(w *crdt.Writer, c crdt.GCounter) crdt.GCounter { return c.Add(w, 1) }

func noDowning(_ int, c *troupe.Config) { c.Downing.DryRun = true }

func check(t testing.TB, err error) {
	t.Helper()
	wantError(t, err, nil)
}

func wantError(t testing.TB, err, want error, texts ...string) {
	t.Helper()
	if !errors.Is(err, want) || slices.ContainsFunc(texts, func(s string) bool { return !strings.Contains(err.Error(), s) }) {
		t.Fatalf("got %v, want %v %q", err, want, texts)
	}
}

func open[T crdt.Value[T]](t testing.TB, n *troupe.Node, name string, opts ...replica.Option) *replica.Key[T] {
	k, err := replica.Open[T](n, name, opts...)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func get[T crdt.Value[T]](t testing.TB, k *replica.Key[T], level replica.Level) T {
	t.Helper()
	v, err := k.Get(t.Context(), level)
	check(t, err)
	return v
}

func wantCount(t testing.TB, k counter, level replica.Level, want uint64) {
	t.Helper()
	if got := get(t, k, level).Value(); got != want {
		t.Fatalf("count = %d, want %d", got, want)
	}
}

func inCluster(t *testing.T, n int, f func(*testing.T, cluster), opts ...troupetest.Option) {
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New(t, n, func(n *troupe.Node) (counter, error) { return replica.Open[crdt.GCounter](n, "hits") }, opts...)
		time.Sleep(time.Second)
		f(t, c)
	})
}

func TestBothSidesOfAPartitionConverge(t *testing.T) {
	inCluster(t, 5, func(t *testing.T, c cluster) {
		edit := func(i int, level replica.Level, f func(*crdt.Writer, words) words) {
			check(t, open[words](t, c.Node(i), "words").Update(t.Context(), level, f))
		}
		edit(0, replica.All, func(w *crdt.Writer, s words) words { return s.Add(w, "kept").Add(w, "removed") })
		c.Partition(0, 1)
		time.Sleep(30 * time.Second)
		edit(1, replica.Nodes(2), func(w *crdt.Writer, s words) words { return s.Clear().Add(w, "left") })
		edit(4, replica.Majority, func(w *crdt.Writer, s words) words { return s.Add(w, "kept").Add(w, "right") })
		for i := range 5 {
			check(t, c.App(i).Update(t.Context(), replica.Local, increment))
		}
		err := c.App(0).Update(t.Context(), replica.Majority, increment)
		wantError(t, err, replica.ErrUnconfirmed, "may still take effect", "2 of 5", c.Address(4).String())
		wantError(t, err, context.DeadlineExceeded)
		c.Heal()
		time.Sleep(20 * time.Second)
		for i := range 5 {
			wantCount(t, c.App(i), replica.Local, 6)
			if got := fmt.Sprint(slices.Collect(get(t, open[words](t, c.Node(i), "words"), replica.Local).All())); got != "[kept left right]" {
				t.Errorf("node %d has %s", i, got)
			}
		}
	}, noDowning)
}

func TestMajorityReadSeesMajorityWrites(t *testing.T) {
	inCluster(t, 5, func(t *testing.T, c cluster) {
		r := rand.New(rand.NewPCG(1, 1))
		for n := range uint64(100) {
			order := r.Perm(5)
			writer, reader := order[0], order[1]
			c.Partition(reader, order[2])
			check(t, c.App(writer).Update(t.Context(), replica.Majority, increment))
			if n%20 == 0 {
				c.Kill(writer)
			}
			c.Network().Heal(c.Address(reader), c.Address(order[3]))
			c.Network().Heal(c.Address(order[3]), c.Address(reader))
			wantCount(t, c.App(reader), replica.Majority, n+1)
			wantCount(t, c.App(order[2]), replica.Local, n+1) // by read repair
			if c.Heal(); n%20 == 0 {
				check(t, c.Restart(writer))
				wantCount(t, c.App(writer), replica.Majority, n+1)
				time.Sleep(10 * time.Second)
			}
		}
	})
}

func TestRollingRestartKeepsLocalWritesAndPrunes(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c cluster) {
		for i := range 6 {
			check(t, c.App(i%2).Update(t.Context(), replica.Local, increment))
			check(t, c.App(i%2).Update(t.Context(), replica.Local, increment))
			check(t, c.Restart(i%2))
		}
		time.Sleep(90 * time.Second)
		if v := get(t, c.App(1), replica.Local); v.Value() != 12 || len(v.Nodes()) != 1 {
			t.Errorf("count %d with entries of %d nodes, want 12 and 1", v.Value(), len(v.Nodes()))
		}
	})
}

func TestExpiryDeletionAndSubscription(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c cluster) {
		k := open[crdt.GCounter](t, c.Node(0), "hits", replica.TTL(10*time.Second))
		var seen []uint64
		ended := make(chan error, 1)
		go func() {
			for v, err := range c.App(1).Subscribe(t.Context()) {
				if err != nil {
					ended <- err
					return
				}
				seen = append(seen, v.Value())
			}
		}()
		for _, pause := range []time.Duration{1, 8, 8, 11} {
			time.Sleep(pause * time.Second)
			check(t, k.Update(t.Context(), replica.Local, increment))
		}
		time.Sleep(time.Second)
		check(t, k.Delete(t.Context(), replica.All))
		check(t, k.Delete(t.Context(), replica.All))
		wantError(t, c.App(1).Update(t.Context(), replica.Local, increment), replica.ErrDeleted)
		if wantError(t, <-ended, replica.ErrDeleted); fmt.Sprint(seen) != "[0 1 2 3 0 1]" {
			t.Errorf("the subscriber saw %v", seen)
		}
	})
}

func TestDurableKeysSurviveAFullStop(t *testing.T) {
	db := store.NewMemory()
	inCluster(t, 3, func(t *testing.T, c cluster) {
		durable := func(i int, name string) counter { return open[crdt.GCounter](t, c.Node(i), name, replica.Durable()) }
		var wg sync.WaitGroup
		for i := range 60 {
			wg.Go(func() { check(t, durable(i%3, "kept").Update(t.Context(), replica.Local, increment)) })
		}
		wg.Wait()
		check(t, c.App(0).Update(t.Context(), replica.All, increment))
		check(t, open[crdt.GCounter](t, c.Node(0), "brief", replica.Durable(), replica.TTL(time.Second)).Update(t.Context(), replica.All, increment))
		check(t, durable(0, "deleted").Update(t.Context(), replica.All, increment))
		check(t, open[crdt.GCounter](t, c.Node(1), "deleted").Delete(t.Context(), replica.Local))
		c.Close()
		time.Sleep(time.Minute)
		check(t, c.Restart(0))
		wantCount(t, durable(0, "kept"), replica.Local, 60)
		wantCount(t, durable(0, "brief"), replica.Local, 0)
		wantCount(t, c.App(0), replica.Local, 0)
		wantError(t, durable(0, "deleted").Update(t.Context(), replica.Local, increment), replica.ErrDeleted)
	}, func(_ int, c *troupe.Config) { c.Store = db })
}

func TestWrongType(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c cluster) {
		flag := open[crdt.Flag](t, c.Node(1), "hits")
		c.Partition(0)
		check(t, c.App(0).Update(t.Context(), replica.Local, increment))
		time.AfterFunc(time.Second, c.Heal)
		time.Sleep(time.Millisecond)
		err := flag.Update(t.Context(), replica.All, func(_ *crdt.Writer, f crdt.Flag) crdt.Flag { return f.SwitchOn() })
		wantError(t, err, replica.ErrType, `"hits"`, "GCounter", "Flag")
		time.Sleep(time.Second)
		wantCount(t, c.App(1), replica.All, 1)
		_, err = replica.Open[words](c.Node(1), "hits")
		wantError(t, err, replica.ErrType, "ORSet[string]")
	})
}

func TestFD04LargeValues(t *testing.T) {
	tier.Need(t, tier.Full)
	inCluster(t, 3, func(t *testing.T, c cluster) {
		add := func(name string, size int) error {
			return open[words](t, c.Node(0), name).Update(t.Context(), replica.Local, func(w *crdt.Writer, s words) words {
				return s.Add(w, strings.Repeat("x", size))
			})
		}
		for i := range 30 {
			check(t, add(fmt.Sprint(i), 200_000))
		}
		wantError(t, add("0", 100_000), replica.ErrTooLarge, ": 3000", "limit")
		check(t, c.Restart(2))
		time.Sleep(2 * time.Second)
		if got, links := observe.Of(c.Node(2)).Components.Replica().Stats(), c.Node(2).Links(); got.Bytes/100_000 != 60 || links.Control.ReceivedBytes > 100_000 {
			t.Errorf("the new node has %+v and received %+v on the control lane", got, links.Control)
		}
	}, func(_ int, c *troupe.Config) { c.MaxFrame = 1 << 20 })
}

type highest struct{ N int }

func (a highest) Merge(b highest) highest {
	if b.N < 0 {
		panic("negative")
	}
	return highest{max(a.N, b.N)}
}

func TestOwnTypeAndMembersWithoutAReplicator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New[any](t, 5, nil)
		k, other := open[highest](t, c.Node(3), "best"), open[highest](t, c.Node(4), "best")
		check(t, replica.Start(c.Node(2)))
		set := func(level replica.Level, n int) error {
			return k.Update(t.Context(), level, func(*crdt.Writer, highest) highest { return highest{n} })
		}
		check(t, set(replica.Majority, 7))
		if got := get(t, other, replica.Local); got.N != 7 {
			t.Errorf("the other replica has %v", got)
		}
		check(t, set(replica.All, 3))
		wantError(t, set(replica.Nodes(3), 3), replica.ErrUnconfirmed, "has not opened")
		if err := set(replica.Local, -1); err == nil || !strings.Contains(err.Error(), "negative") {
			t.Errorf("a panic in Merge returned %v", err)
		}
		time.Sleep(time.Second)
		before := c.Node(0).Links().User
		if time.Sleep(time.Minute); c.Node(0).Links().User != before {
			t.Error("a member without a replicator receives background traffic")
		}
		for i := range 3 {
			if got := get(t, open[highest](t, c.Node(i), "best"), replica.Majority); got.N != 7 {
				t.Errorf("node %d read %v", i, got)
			}
		}
	})
}

func TestSlowUpdateAndInvalidCalls(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c cluster) {
		k := c.App(0)
		check(t, k.Update(t.Context(), replica.Local, func(w *crdt.Writer, v crdt.GCounter) crdt.GCounter {
			check(t, c.App(1).Update(t.Context(), replica.All, increment))
			wantError(t, k.Update(t.Context(), replica.Local, increment), context.DeadlineExceeded, "earlier update")
			return v.Add(w, 1)
		}))
		if k.Update(t.Context(), replica.Nodes(-1), increment) == nil {
			t.Error("Nodes(-1) was accepted")
		}
		wantCount(t, k, replica.All, 2)
		for name, opt := range map[string]replica.Option{"": replica.TTL(0), "\xff": replica.TTL(0), "ttl": replica.TTL(-1), "durable": replica.Durable()} {
			if _, err := replica.Open[crdt.Flag](c.Node(0), name, opt); err == nil {
				t.Errorf("key %q was opened", name)
			}
		}
		c.Kill(0)
		wantError(t, k.Update(t.Context(), replica.Local, increment), troupe.ErrEnding)
	})
}

func TestUnencodableValueIsAnError(t *testing.T) {
	inCluster(t, 1, func(t *testing.T, c cluster) {
		type seen = crdt.LWWMap[string, time.Time]
		k := open[seen](t, c.Node(0), "seen")
		put := func(at time.Time) error {
			return k.Update(t.Context(), replica.Local, func(w *crdt.Writer, m seen) seen { return m.Put(w, at.String(), at) })
		}
		wantError(t, put(time.Unix(time.Now().UnixMilli(), 0)), crdt.ErrUnencodable, "year")
		check(t, put(time.Now()))
		if n := get(t, k, replica.Local).Len(); n != 1 {
			t.Errorf("%d entries, want 1", n)
		}
		defer func() {
			if p := recover(); p != "bug" {
				t.Errorf("recovered %v, want the function's own panic", p)
			}
		}()
		_ = k.Update(t.Context(), replica.Local, func(*crdt.Writer, seen) seen { panic("bug") })
	})
}

func TestMEM07DataStaysInItsCluster(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c cluster) {
		c.Kill(2)
		n, err := troupe.Start(t.Context(), troupe.Config{Name: c.Node(0).Name(), Listen: c.Address(2).String(), Transport: c.Network(), Log: c.Node(0).Log()})
		check(t, err)
		defer n.Kill()
		outsider := open[crdt.GCounter](t, n, "hits")
		check(t, outsider.Update(t.Context(), replica.Local, increment))
		check(t, c.App(0).Update(t.Context(), replica.Majority, increment))
		time.Sleep(10 * time.Second)
		wantCount(t, outsider, replica.Local, 1)
		wantCount(t, c.App(0), replica.Local, 1)
	})
}
