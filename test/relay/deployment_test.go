//go:build full || acceptance

package relay

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

func TestADeploymentFailsNoCall(t *testing.T) {
	for _, tt := range []struct{ size, atOnce int }{{1, 1}, {3, 1}, {3, 3}, {8, 8}} {
		simulate(t, fmt.Sprint(tt), func(p *platform) {
			p.configure = func(c *troupe.Config) { c.LeaveWithin = 5600 * time.Millisecond } // a grace period of 10 s
			old := p.start(tt.size)
			must(p.t, p.underLoad(func() {
				for ; len(old) > 0; old = old[tt.atOnce:] {
					p.start(tt.atOnce)
					must(p.t, p.stop(old[:tt.atOnce]...))
				}
				time.Sleep(3 * second)
			}))
			time.Sleep(20 * second) // gossip spreads the removals
			p.checkWhole(p.routed)
		})
	}
}

// Some platforms start the new instances at the moment when they stop the old ones.
func TestInstancesStartWhileAllMembersLeave(t *testing.T) {
	for _, delay := range []time.Duration{0, 300 * time.Millisecond, second} {
		simulate(t, delay.String(), func(p *platform) {
			old := p.start(2)
			must(p.t, p.underLoad(func() {}))
			left := make(chan error, 1)
			time.AfterFunc(300*time.Millisecond, func() { left <- p.stop(old...) })
			time.Sleep(delay)
			began := time.Now()
			p.start(2)
			must(p.t, <-left, p.underLoad(func() {}))
			if took := time.Since(began); took > 20*second {
				p.t.Errorf("the new instances have taken %v", took)
			}
		})
	}
}

var slowDeposit = entity.Method(wallet, "slow-deposit", func(n *int, c entity.Ctx, by int) (int, error) {
	time.Sleep(3 * second)
	return add(n, c, by)
})

func TestALeaveThatIsCutShortLosesNoMessage(t *testing.T) {
	simulate(t, "2", func(p *platform) {
		p.configure = func(c *troupe.Config) { c.LeaveWithin = 2800 * time.Millisecond } // a grace period of 5 s
		old := p.start(1)[0]
		p.checkBalances()
		p.start(1)
		for i := range 5 * entities {
			must(p.t, slowDeposit.SendDurable(p.t.Context(), old.wallets, fmt.Sprint(i%entities), 1))
			p.deposited[i%entities].Add(1)
		}
		if err := p.stop(old); err == nil {
			p.t.Error("the leave was not cut short")
		}
		p.kill(old)
		time.Sleep(time.Minute)
		p.checkBalances()
	})
}

func TestANodeThatOnlyCalls(t *testing.T) {
	simulate(t, "2", func(p *platform) {
		members := p.start(2)
		p.configure = func(c *troupe.Config) { c.CallOnly = true }
		caller := p.start(1)
		p.routed = caller
		must(p.t, p.underLoad(func() { must(p.t, p.stop(members[0])) }))
		_ = p.underLoad(func() {
			p.db.Failover(time.Now().Add(30 * second))
			time.Sleep(35 * second)
		})
		must(p.t, p.stop(caller[0]), p.stop(members[1]))
	})
}

func TestANodeOfTheOtherModeIsRefused(t *testing.T) {
	for _, first := range []int{0, 1} {
		simulate(t, fmt.Sprint(first), func(p *platform) {
			modes := []transport.Transport{transport.Relay{}, transport.NewMemory()}
			p.configure = func(c *troupe.Config) { c.Transport = modes[first] }
			members := p.start(1)
			must(p.t, p.underLoad(func() {}))
			for _, callOnly := range []bool{true, false} {
				p.configure = func(c *troupe.Config) { c.Transport, c.CallOnly = modes[1-first], callOnly }
				err := p.launch().WhenUp(p.within(5 * second))
				if !errors.Is(err, troupe.ErrRefused) || !strings.Contains(err.Error(), []string{"set", "leave out"}[first]+" -links store") {
					p.t.Errorf("only calls: %t; got %v", callOnly, err)
				}
			}
			p.checkWhole(members)
			p.kill(members[0]) // a full stop allows the change, even if it leaves rows behind
			p.start(1)
			must(p.t, p.underLoad(func() {}))
		})
	}
}

func TestAnIsolatedNodeSuggestsTheRelay(t *testing.T) {
	simulate(t, "2", func(p *platform) {
		p.configure = func(c *troupe.Config) { c.Transport = transport.NewMemory() }
		p.start(1)
		other := p.launch()
		time.Sleep(10 * second)
		if why := other.Why().String(); !strings.Contains(why, "-links store") {
			p.t.Error(why)
		}
	})
}

func TestAnIdleNodeMakesFewRequests(t *testing.T) {
	simulate(t, "8", func(p *platform) {
		var calls atomic.Int64
		p.db.Count = func(string) { calls.Add(1) }
		all := p.start(8)
		must(p.t, p.underLoad(func() {}))
		time.Sleep(10 * second)
		calls.Store(0)
		time.Sleep(20 * second)
		rate := int(calls.Load()) / 20 / len(all)
		p.t.Logf("%d requests a second", rate)
		if rate > 50 {
			p.t.Error("want at most 50")
		}
	})
}

// nonce stands for a codec that encrypts.
type nonce struct{ wire.Codec }

func (nonce) Name() string { return "nonce" }

func (c nonce) Append(dst []byte, v any) ([]byte, error) {
	return c.Codec.Append(append(dst, rand.Text()[:16]...), v)
}

func (c nonce) Decode(data []byte, into any) error { return c.Codec.Decode(data[16:], into) }

func TestAnEncryptedTypeNeedsASecret(t *testing.T) {
	type readable struct{ wire.Codec }
	for _, tt := range []struct {
		codec   wire.Codec
		secret  transport.Secret
		refused bool
	}{{nonce{wire.CBOR}, "", true}, {nonce{wire.CBOR}, "known to all the nodes", false}, {readable{wire.CBOR}, "", false}} {
		n, err := troupe.Start(t.Context(), troupe.Config{Store: store.NewMemory(), Transport: transport.Relay{}, Secret: tt.secret, Log: logOf(t)})
		must(t, err)
		_, stored := entity.Stored[int]("stored", entity.Codec(tt.codec)).Join(n)
		_, inMemory := entity.InMemory[int]("memory", entity.Codec(tt.codec)).Join(n)
		_, flow := workflow.New("flow", func(_ workflow.Ctx, n int) (int, error) { return n, nil }, workflow.Codec(tt.codec)).Join(n)
		task := entity.NewTask[int, int]("task", entity.Codec(tt.codec)).Join(n, func(_ context.Context, n int) (int, error) { return n, nil })
		for i, err := range []error{stored, inMemory, flow, task} {
			if (err != nil) != tt.refused || err != nil && !strings.Contains(err.Error(), "TROUPE_SECRET") {
				t.Errorf("declaration %d with %T: %v", i, tt.codec, err)
			}
		}
		n.Kill()
	}
}
