//go:build linux

package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/bench/internal/arrivals"
)

// A plan has the settings that all measurements share. The flags describe them.
type plan struct {
	url, profile            string
	nodes, accounts, warmUp int
	rate                    float64
	length, webhookAfter    time.Duration
	statements              bool
}

// A result has latencies in milliseconds, and the usage of one operation.
type result struct {
	median, p99 float64
	usage
}

// A service is all instances of one side.
type service struct {
	instances  []instance
	operations atomic.Int64
}

func (s *service) run() {
	s.operations.Add(1)
	s.instances[rand.N(len(s.instances))].run()
}

// timedRun leaves out the lateness of the timer, which is as long as the fastest operations.
func (s *service) timedRun(time.Time) time.Duration {
	began := time.Now()
	s.run()
	return time.Since(began)
}

// total returns the sum of all balances. It creates and activates the accounts.
func (s *service) total(accounts int) int64 {
	var sum atomic.Int64
	inParallel(accounts, 100, func(i int) { sum.Add(s.instances[i%len(s.instances)].balance(accountID(i))) })
	return sum.Load()
}

// measure runs one side of a work in a new database. It panics if an operation is lost or repeated.
func (p plan) measure(w work, name string, start side) result {
	runtime.GC() // of the previous side
	db := createDatabase(p.url, w.name+"_"+name)
	defer db.close()
	var s service
	for range p.nodes {
		started := start(db.url)
		defer started.stop()
		s.instances = append(s.instances, started)
	}
	time.Sleep(min(2*time.Second, p.length)) // all nodes register before the first shard is placed
	s.total(p.accounts)
	inParallel(p.warmUp, 30+int(w.pause.Milliseconds())/2, func(int) { s.run() })
	db.vacuum()
	arrivals.Offer(p.rate, p.length/4, s.timedRun) // lets the adaptive settings follow the rate

	if p.statements {
		db.resetStatements()
	}
	stopProfile := p.startProfile(db.name)
	before := db.read()
	latencies := arrivals.Offer(p.rate, p.length, s.timedRun)
	after := db.read()
	stopProfile()
	if p.statements {
		db.printStatements(len(latencies))
	}

	got, want := s.total(p.accounts), s.operations.Load()*w.credits
	if got != want {
		panic(fmt.Sprintf("%s: the balances add up to %d, want %d", db.name, got, want))
	}
	pause := w.pause.Seconds() * 1000
	return result{arrivals.Quantile(latencies, 0.5) - pause, arrivals.Quantile(latencies, 0.99) - pause, after.since(before, len(latencies))}
}

func (p plan) startProfile(name string) (stop func()) {
	if p.profile == "" {
		return func() {}
	}
	file := must(os.Create(p.profile + name))
	check(pprof.StartCPUProfile(file))
	return func() {
		pprof.StopCPUProfile()
		check(file.Close())
	}
}

// inParallel calls f with each number below n.
func inParallel(n, goroutines int, f func(i int)) {
	var all sync.WaitGroup
	for first := range goroutines {
		all.Go(func() {
			for i := first; i < n; i += goroutines {
				f(i)
			}
		})
	}
	all.Wait()
}
