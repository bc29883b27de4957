package replica_test

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/replica"
)

// BenchmarkScale runs five nodes in one process over loopback TCP. Run it with -benchtime 1x.
func BenchmarkScale(b *testing.B) {
	for _, keys := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint("keys=", keys), func(b *testing.B) {
			f := &fleet{b: b, keys: keys}
			for range 5 {
				f.add()
			}
			before := heap()
			f.fill()
			b.ReportMetric(float64(heap()-before)/5/float64(keys), "heap-B/key")
			b.ReportMetric(f.idleTraffic(), "idle-B/s/node")
			delays := f.visibility()
			b.ReportMetric(delays[len(delays)/2].Seconds()*1000, "visible-p50-ms")
			b.ReportMetric(delays[len(delays)*99/100].Seconds()*1000, "visible-p99-ms")
			began := time.Now()
			f.add()
			f.converge()
			b.ReportMetric(time.Since(began).Seconds(), "catch-up-s")
			b.ReportMetric(0, "ns/op")
		})
	}
}

func heap() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

type fleet struct {
	b     *testing.B
	keys  int
	nodes []*troupe.Node
}

func (f *fleet) add() {
	cfg := troupe.Config{Log: slog.New(slog.DiscardHandler)}
	if len(f.nodes) > 0 {
		cfg.Seeds = []string{f.nodes[0].ID().Address.String()}
	}
	n, err := troupe.Start(f.b.Context(), cfg)
	check(f.b, err)
	f.b.Cleanup(n.Kill)
	check(f.b, replica.Start(n))
	check(f.b, n.WhenUp(f.b.Context()))
	f.nodes = append(f.nodes, n)
}

func (f *fleet) key(node, i int) counter {
	return open[crdt.GCounter](f.b, f.nodes[node], "counter/"+strconv.Itoa(i))
}

// fill gives every counter an entry of each node, which is its largest form.
func (f *fleet) fill() {
	var others crdt.GCounter
	var writers []*crdt.Writer
	for _, n := range f.nodes {
		writers = append(writers, crdt.NewWriter(n.ID()))
	}
	for _, w := range writers[1:] {
		others = others.Add(w, 1).ResetDelta()
	}
	for i := range f.keys {
		full := others.Add(writers[0], 1) // a new value, so that keys share no memory
		if err := f.key(i%5, i).Update(f.b.Context(), replica.Local, func(*crdt.Writer, crdt.GCounter) crdt.GCounter { return full }); err != nil {
			f.b.Fatal(err)
		}
	}
	f.converge()
	time.Sleep(2 * time.Second)
}

func (f *fleet) converge() {
	for slices.ContainsFunc(f.nodes, func(n *troupe.Node) bool {
		check(f.b, n.Err())
		return observe.Of(n).Components.Replica().Stats().Keys < f.keys
	}) {
		time.Sleep(10 * time.Millisecond)
	}
}

// idleTraffic returns the payload that a node sends per second, including that of the membership.
func (f *fleet) idleTraffic() float64 {
	sent := func() (sum uint64) {
		for _, n := range f.nodes {
			sum += n.Links().User.SentBytes + n.Links().Control.SentBytes
		}
		return sum
	}
	before := sent()
	time.Sleep(5 * time.Second)
	return float64(sent()-before) / 5 / float64(len(f.nodes))
}

// visibility makes 1,000 local updates a second. It returns the sorted times from when each was due
// until all nodes had it.
func (f *fleet) visibility() []time.Duration {
	delays := make([]time.Duration, 10_000)
	var wg sync.WaitGroup
	keys, began := rand.New(rand.NewPCG(1, 1)).Perm(f.keys), time.Now()
	for i := range delays {
		due := began.Add(time.Duration(i) * time.Millisecond)
		time.Sleep(time.Until(due))
		wg.Go(func() {
			check(f.b, f.key(i%5, keys[i]).Update(f.b.Context(), replica.Local, increment))
			for node := range f.nodes {
				for v, err := range f.key(node, keys[i]).Subscribe(f.b.Context()) {
					if check(f.b, err); v.Value() == 6 {
						break
					}
				}
			}
			delays[i] = time.Since(due)
		})
	}
	wg.Wait()
	slices.Sort(delays)
	return delays
}
