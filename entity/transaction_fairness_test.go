//go:build full || acceptance

package entity_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/basics/observe"
)

func TestTransactionsAndMessagesTakeTurns(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		b.start()
		var customers sync.WaitGroup
		var paid atomic.Int64
		end := time.Now().Add(400 * time.Millisecond)
		for i := range 16 {
			customers.Go(func() {
				for time.Now().Before(end) {
					ok(b.pay("", fmt.Sprint("a", i), "bob", -1))
					ok(b.pay("", fmt.Sprint("a", i), "bob", 1))
					paid.Add(2)
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		for range 100 {
			equal(t, b.add.Tell(t.Context(), b.App(0), "bob", 1), nil)
		}
		for range 5 {
			began := time.Now()
			b.balances("bob")
			if waited := time.Since(began); waited > 50*time.Millisecond {
				t.Errorf("a read has waited %v, want about 16 commits of 2 ms", waited)
			}
		}
		customers.Wait()
		equal(t, paid.Load() > 800, true)
		equal(t, observe.Of(b.Node(2)).Meter("pouch").Failures.Load(), 0)
		b.expect("1000 1100")
	})
}

func TestTransactionIsJoinedThroughItsClient(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		stray := b.transaction(func(_ *pouch, c entity.Ctx, how string) (int, error) {
			client := map[string]*entity.Client[pouch]{"on": b.typ.On(c), "rejected": b.typ.From(c), "other": b.App(1)}[how]
			_, _ = b.balance(c, b.typ.On(c), "bob", entity.None{}) // a failed lock fails the execution
			n, err := b.add(t.Context(), client.WithTimeout(3*time.Second), "bob", 100)
			if how == "rejected" {
				return 0, cmp.Or[error](b.add.Tell(t.Context(), client, "bob", 1), ErrFunds)
			}
			return n, err
		})
		b.start()
		equal(t, stray.SendDurable(t.Context(), b.App(0), "ann", "on"), nil)
		time.Sleep(time.Second)
		_, err := b.run(stray, "ann", "rejected")
		equal(t, errors.Is(err, ErrFunds), true)
		b.expect("1000 1100")
		go func() { _, _ = b.run(stray, "ann", "other") }()
		time.Sleep(2 * time.Second)
		b.expectWait(1, "without its Ctx")
	})
}

func TestTransactionCarriesMetadataToItsParticipants(t *testing.T) {
	type requestKey struct{}
	onBanks(t, func(t *testing.T, b *bank) {
		audit := make(chan string, 10)
		relay := b.method(func(_ *pouch, c entity.Ctx, to string) (int, error) { return b.add(c, b.typ.On(c), to, 1) })
		outer := b.transaction(func(_ *pouch, c entity.Ctx, request string) (int, error) {
			_, err := relay(c, b.typ.On(c), "bob", "cy")
			return 0, cmp.Or(err, map[string]error{"declined": ErrFunds}[request])
		})
		b.start(func(_ int, c *troupe.Config) {
			c.Interceptors = []intercept.Interceptor{{
				Send: func(ctx context.Context, m intercept.Message) func(error) {
					m.Metadata["request"], _ = ctx.Value(requestKey{}).(string)
					return nil
				},
				Handle: func(ctx context.Context, m intercept.Message) (context.Context, func(error)) {
					return context.WithValue(ctx, requestKey{}, m.Metadata["request"]+">"+m.ID), nil
				},
				Commit: func(ctx context.Context, m intercept.Message) func(error) {
					if m.Name != "add" {
						return nil
					}
					return func(err error) { audit <- fmt.Sprint(ctx.Value(requestKey{}), " ", err == nil) }
				},
			}}
		})
		for _, request := range []string{"paid", "declined"} {
			_, err := outer(context.WithValue(t.Context(), requestKey{}, request), b.App(0), "ann", request)
			equal(t, err == nil, request == "paid")
			time.Sleep(time.Second)
			equal(t, len(audit), 1)
			equal(t, <-audit, fmt.Sprint(request, ">ann>bob>cy ", err == nil))
		}
	})
}

// With 10 ms on each link, the resets hit each frame of a transaction with a nested call.
func TestTransactionRecoversFromAResetLink(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		relay := b.method(func(p *pouch, c entity.Ctx, to string) (int, error) {
			b.change(p, c, 1)
			return b.add(c, b.typ.On(c), to, 1)
		})
		outer := b.transaction(func(p *pouch, c entity.Ctx, _ string) (int, error) {
			b.change(p, c, -2)
			return relay(c, b.typ.On(c), "bob", "cy")
		})
		b.start()
		ann, bob := b.Address(1), b.Address(2)
		b.Network().Delay(ann, bob, 10*time.Millisecond)
		b.Network().Delay(bob, ann, 10*time.Millisecond)
		for i := range 6 {
			began := time.Now()
			time.AfterFunc(time.Duration(5+10*i)*time.Millisecond, func() { b.Network().Reset(ann, bob) })
			equal(t, ok(b.run(outer, "ann", "")), 1001+i)
			equal(t, b.balances("bob"), fmt.Sprint(1001+i))
			if took := time.Since(began); took >= time.Second {
				t.Errorf("with frame %d lost, the transaction and a read took %v", i, took)
			}
			time.Sleep(5 * time.Second)
		}
		b.expect("988 1006")
	})
}
