//go:build unix

package replica_test

import (
	"log/slog"
	"sync"
	"syscall"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/replica"
)

// BenchmarkConfirmedWrite changes a value of 5,000 entries on three nodes over loopback TCP. It
// compares Majority with Local for one writer, and measures three concurrent writers. Run it with
// -benchtime 1x.
func BenchmarkConfirmedWrite(b *testing.B) {
	cluster := startThree(b)
	for _, w := range workloads {
		b.Run(w.name, func(b *testing.B) {
			load := newWriteLoad(b, w, cluster)
			alone := func(name string, pause time.Duration) {
				b.Run(name, func(b *testing.B) {
					local := load.measure(b, replica.Local, pause, 0)
					load.measure(b, replica.Majority, pause, 0).report(b, local)
				})
			}
			concurrent := func(name string, nodes ...int) {
				b.Run(name, func(b *testing.B) {
					cost := load.measure(b, replica.Majority, 0, nodes...)
					b.ReportMetric(cost.bytes, "B/write")
					b.ReportMetric(0, "ns/op")
				})
			}
			alone("writers=1", deltaPause)
			alone("writers=1-without-pause", 0)
			concurrent("writers=3", 0, 1, 2)
			concurrent("writers=3-on-one-node", 0, 0, 0)
		})
	}
}

const (
	largeValue      = 5000 // entries
	writesPerWriter = 100
	// deltaPause exceeds the interval of gossip, so that each Local write is sent by itself.
	deltaPause = 25 * time.Millisecond
)

// A writeCost is the mean cost of one write, summed over all nodes.
type writeCost struct{ bytes, cpuMicros float64 }

func (c writeCost) report(b *testing.B, local writeCost) {
	b.ReportMetric(c.bytes, "B/write")
	b.ReportMetric(local.bytes, "local-B/write")
	b.ReportMetric(c.cpuMicros/local.cpuMicros, "cpu/local")
	b.ReportMetric(0, "ns/op")
}

// A writeLoad is a cluster that holds one large value.
type writeLoad struct {
	nodes  []*troupe.Node
	writes []writeFunc // one for each node
	next   int         // the first entry that has not been added
}

func startThree(b *testing.B) (nodes []*troupe.Node) {
	for i := range 3 {
		cfg := troupe.Config{Log: slog.New(slog.DiscardHandler)}
		if i > 0 {
			cfg.Seeds = []string{nodes[0].ID().Address.String()}
		}
		n, err := troupe.Start(b.Context(), cfg)
		check(b, err)
		b.Cleanup(n.Kill)
		check(b, n.WhenUp(b.Context()))
		nodes = append(nodes, n)
	}
	return nodes
}

func newWriteLoad(b *testing.B, w workload, nodes []*troupe.Node) *writeLoad {
	l := &writeLoad{nodes: nodes, next: largeValue}
	for _, n := range nodes {
		l.writes = append(l.writes, w.open(b, n))
	}
	check(b, l.writes[0](b.Context(), replica.Nodes(3), 0, largeValue))
	time.Sleep(500 * time.Millisecond) // for the pulls that follow a join
	return l
}

// measure runs one writer on each of the given nodes.
func (l *writeLoad) measure(b *testing.B, level replica.Level, pause time.Duration, nodes ...int) writeCost {
	bytes, cpu := sentBytes(l.nodes...), cpuTime(b)
	var writers sync.WaitGroup
	for _, node := range nodes {
		first := l.next
		l.next += writesPerWriter
		writers.Go(func() {
			for i := first; i < first+writesPerWriter; i++ {
				if err := l.writes[node](b.Context(), level, i, i+1); err != nil {
					b.Error(err)
				}
				time.Sleep(pause)
			}
		})
	}
	writers.Wait()
	time.Sleep(200 * time.Millisecond) // for the node that the majority did not need
	writes := float64(len(nodes) * writesPerWriter)
	return writeCost{float64(sentBytes(l.nodes...)-bytes) / writes, float64((cpuTime(b) - cpu).Microseconds()) / writes}
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	check(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
