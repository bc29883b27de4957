package relay

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

const second = time.Second

func TestAnOutageEndsNoNode(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, size := range tier.Size([]int{1, 3}, []int{1, 2, 3, 8}) {
		simulate(t, fmt.Sprint(size), func(p *platform) {
			all := p.start(size)
			for i, outage := range []time.Duration{2 * second, 3500 * time.Millisecond, 5 * second, 30 * second, 300 * second} {
				_ = p.underLoad(func() {
					p.db.Failover(time.Now().Add(outage))
					time.Sleep(outage + 2*second)
					p.checkWhole(all)
				})
				time.Sleep(20 * second)
				p.checkWhole(all)
				if p.ring { // its entities stop when its leases expire
					continue
				}
				if got, err := enter(p.within(second), all[0].rooms, "lobby", 1); got != i+1 {
					p.t.Errorf("after %v, the state in memory is %d, want %d: %v", outage, got, i+1, err)
				}
			}
		})
	}
}

func TestNodesThatReturnAtDifferentTimesAllStay(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, delays := range [][]time.Duration{{0, 5}, {0, 0, 5}, {0, 5, 5}, {5, 2, 0}} {
		simulate(t, fmt.Sprintf("%d", delays), func(p *platform) {
			all := p.start(len(delays))
			for _, outage := range []time.Duration{2 * second, 30 * second} {
				_ = p.underLoad(func() {
					for i, in := range all {
						in.conn.CutOff(time.Now().Add(outage + delays[i]*second))
					}
					time.Sleep(outage + 8*second)
				})
				time.Sleep(30 * second)
				p.checkWhole(all)
			}
		})
	}
}

// watchForStaleViews reads through an instance until it ends. No answer may lack an earlier deposit.
func (p *platform) watchForStaleViews(in *instance) (wait func()) {
	var readers sync.WaitGroup
	for id := range entities {
		readers.Go(func() {
			for end := time.Now().Add(2 * time.Minute); in.Err() == nil && time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
				before := p.deposited[id].Load()
				got, err := balance(p.within(second), in.wallets, fmt.Sprint(id), entity.None{})
				if err == nil && int64(got) < before {
					p.t.Errorf("wallet %d shows %d after %d deposits", id, got, before)
				}
			}
		})
	}
	return readers.Wait
}

// With one node, its successor finds no member and bootstraps the cluster again.
func TestANodeThatAloneLosesTheDatabaseServesNoStaleView(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, size := range []int{1, 2, 3} {
		simulate(t, fmt.Sprint(size), func(p *platform) {
			lost := p.start(size)[0]
			must(p.t, p.underLoad(func() {}))
			p.unroute(lost)
			lost.conn.CutOff(time.Now().Add(45 * second))
			wait := p.watchForStaleViews(lost)
			if size == 1 {
				p.start(1)
			}
			_ = p.underLoad(func() { time.Sleep(10 * second) })
			if why := lost.Why().String(); !lost.Paused() || !strings.Contains(why, "pass through the database") {
				p.t.Errorf("paused: %t\n%s", lost.Paused(), why)
			}
			wait()
			if !errors.Is(lost.Err(), troupe.ErrDowned) {
				p.t.Errorf("the replaced node has ended with %v", lost.Err())
			}
			p.checkWhole(p.routed)
		})
	}
}

func TestNodesStopAndStartDuringAnOutage(t *testing.T) {
	tier.Need(t, tier.Full)
	simulate(t, "5", func(p *platform) {
		all := p.start(5)
		must(p.t, p.underLoad(func() {}))
		began := time.Now()
		p.db.Begin(faulty.Outage, began.Add(time.Minute))
		time.Sleep(10 * second)
		p.unroute(all[0])
		all[0].Kill()
		if err := p.stop(all[1]); err == nil || time.Since(began) > (10+1+28)*second {
			p.t.Errorf("the leave has ended after %v with %v", time.Since(began), err)
		}
		time.Sleep(time.Until(began.Add(35 * second))) // the leave's length varies, and Join waits only 30 s for the store
		p.start(2)
		time.Sleep(20 * second)
		must(p.t, p.underLoad(func() {}))
		p.checkWhole(p.routed)
	})
}

func TestTheLastNodeOfTwoSurvivesACrashDuringAnOutage(t *testing.T) {
	simulate(t, "2", func(p *platform) {
		all := p.start(2)
		_ = p.underLoad(func() {
			p.db.Begin(faulty.Outage, time.Now().Add(20*second))
			p.kill(all[0])
			time.Sleep(40 * second)
		})
		p.checkWhole(all[1:])
	})
}
