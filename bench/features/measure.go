//go:build linux

package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/bench/internal/arrivals"
	"github.com/troupe-go/troupe/bench/internal/pgmeter"
)

// A plan has the settings that all measurements share. The flags describe them.
type plan struct {
	url, profile            string
	nodes, accounts, warmUp int
	rounds                  int
	rate                    float64
	length, webhookAfter    time.Duration
	statements              bool
}

// A setting is the distance of the database.
type setting struct {
	name  string
	delay time.Duration // added to each round trip; without one there is no proxy, whose own cost would distort the result
}

// A result has latencies in milliseconds, and the usage of one operation.
type result struct {
	median, p99 float64
	requests    float64 // 0 without a proxy, which counts them
	usage
}

// A service is all instances of one side, with their database.
type service struct {
	plan       plan
	work       work
	db         database
	proxy      *pgmeter.Proxy // nil on loopback
	url        string         // by which the instances reach db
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
func (s *service) total() int64 {
	var sum atomic.Int64
	inParallel(s.plan.accounts, 100, func(i int) { sum.Add(s.instances[i%len(s.instances)].balance(accountID(i))) })
	return sum.Load()
}

func (s *service) requests() int64 {
	if s.proxy == nil {
		return 0
	}
	return s.proxy.Requests()
}

// deploy starts one side of a work in a new database, and warms it up.
func (p plan) deploy(w work, in setting, name string, start side) *service {
	db := createDatabase(p.url, in.name+"_"+w.name+"_"+name)
	s := &service{plan: p, work: w, db: db, url: db.url}
	if in.delay > 0 {
		s.proxy = must(pgmeter.NewProxy(db.url, in.delay))
		s.url = s.proxy.URL
	}
	for range p.nodes {
		s.instances = append(s.instances, start(s.url))
	}
	time.Sleep(min(2*time.Second, p.length)) // all nodes register before the first shard is placed
	s.total()
	inParallel(p.warmUp, 30+int(w.pause.Milliseconds())/2, func(int) { s.run() })
	db.vacuum()
	return s
}

// measure runs the service's turn in one round.
func (s *service) measure() result {
	p := s.plan
	arrivals.Offer(p.rate, p.length/8, s.timedRun) // lets the adaptive settings follow the rate
	if p.statements {
		s.db.resetStatements()
	}
	stopProfile := p.startProfile(s.db.name)
	before, requestsBefore := s.db.read(), s.requests()
	latencies := arrivals.Offer(p.rate, p.length, s.timedRun)
	requests := s.requests() - requestsBefore
	after := s.db.read()
	stopProfile()
	if p.statements {
		s.db.printStatements(len(latencies))
	}
	pause := s.work.pause.Seconds() * 1000
	return result{
		median:   arrivals.Quantile(latencies, 0.5) - pause,
		p99:      arrivals.Quantile(latencies, 0.99) - pause,
		requests: float64(requests) / float64(len(latencies)),
		usage:    after.since(before, len(latencies)),
	}
}

// finish stops the service. It panics if an operation was lost or repeated.
func (s *service) finish() {
	got, want := s.total(), s.operations.Load()*s.work.credits
	if got != want {
		panic(fmt.Sprintf("%s: the balances add up to %d, want %d", s.db.name, got, want))
	}
	for _, running := range s.instances {
		running.stop()
	}
	if s.proxy != nil {
		check(s.proxy.Close())
	}
	s.db.close()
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
