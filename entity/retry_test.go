//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func slowDeposit(w *Wallet, c entity.Ctx, d time.Duration) (int64, error) {
	w.Cents++
	select {
	case <-time.After(d):
		return w.Cents, nil
	case <-c.Done():
		return 0, errors.New("interrupted")
	}
}

func threeNodes(t *testing.T, typ *entity.Type[Wallet]) *troupetest.Cluster[*entity.Client[Wallet]] {
	t.Helper()
	db := store.NewMemory()
	join := func(n *troupe.Node) (*entity.Client[Wallet], error) { return typ.Join(n) }
	return troupetest.New(t, 3, join, func(_ int, cfg *troupe.Config) { cfg.Store = db })
}

func TestSlowEntityNamesItsMethod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ := entity.Stored[Wallet]("wallet")
		deposit, refund := entity.Method(typ, "deposit", slowDeposit), entity.Method(typ, "refund", slowDeposit)
		c, ctx := threeNodes(t, typ), t.Context()
		_, err := deposit(ctx, c.App(0), "ann", 0)
		equal(t, err, nil)
		host := c.App(c.Index(c.App(0).Region().Why(ctx, "ann").Home))
		equal(t, deposit.Tell(ctx, host, "ann", 4*time.Second), nil)
		equal(t, refund.Tell(ctx, host, "ann", 4*time.Second), nil)
		for _, want := range []string{"deposit", "refund"} {
			time.Sleep(3 * time.Second)
			if slow, _ := host.Region().Slow(time.Second); len(slow) != 1 || slow[0].Message != want {
				t.Errorf("Slow = %+v, want ann in %s", slow, want)
			}
		}
	})
}

func TestMethodCancelledByALeaveRunsAgain(t *testing.T) {
	for sender := range 2 { // the host itself, then another node
		synctest.Test(t, func(t *testing.T) {
			typ := entity.Stored[Wallet]("wallet")
			deposit := entity.Method(typ, "deposit", slowDeposit)
			c, ctx := threeNodes(t, typ), t.Context()
			if _, err := deposit(ctx, c.App(0), "ann", 0); err != nil {
				t.Fatal(err)
			}
			host := c.Index(c.App(0).Region().Why(ctx, "ann").Home)
			for range 3 {
				if err := deposit.Tell(ctx, c.App((host+sender)%3), "ann", 25*time.Second); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Second)
			if err := c.Node(host).Leave(ctx); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Minute)
			if got, err := deposit(ctx, c.App((host+1)%3), "ann", 0); got != 5 || err != nil {
				t.Errorf("sender %d: got %d, %v; want 5", sender, got, err)
			}
		})
	}
}

func TestTemporaryErrorsAreNotRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ := entity.Stored[Wallet]("wallet")
		deposit := entity.Method(typ, "deposit", slowDeposit)
		tried := map[string]bool{}
		failOnce := entity.Method(typ, "fail", func(_ *Wallet, c entity.Ctx, how string) (bool, error) {
			if tried[how] {
				return true, nil
			}
			tried[how] = true
			switch how {
			case "marked":
				return false, fmt.Errorf("%w: no bank", entity.ErrTemporary)
			case "deadline":
				<-c.Done()
			case "nested":
				ctx, cancel := context.WithCancel(c)
				time.AfterFunc(time.Second, cancel)
				_, _ = deposit(entity.Repeatable(ctx), typ.On(c), "bob", time.Minute)
			}
			return false, ErrFunds
		})
		client := threeNodes(t, typ).App(0)
		for how, want := range map[string]bool{"marked": true, "deadline": true, "nested": true, "rejected": false} {
			ctx := entity.WithKey(t.Context(), how)
			if _, err := failOnce(ctx, client, "ann", how); err == nil || how == "nested" && !errors.Is(err, ErrFunds) {
				t.Errorf("%s: first call: %v", how, err)
			}
			if ran, err := failOnce(ctx, client, "ann", how); ran != want {
				t.Errorf("%s: retry ran = %v, %v; want %v", how, ran, err, want)
			}
		}
	})
}

func TestLeaveDoesNotWaitForNewCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ := entity.Stored[Wallet]("wallet")
		deposit := entity.Method(typ, "deposit", slowDeposit)
		c := threeNodes(t, typ)
		client := c.App(1)
		var callers sync.WaitGroup
		for i := range 16 {
			callers.Go(func() {
				var err error
				for err == nil {
					_, err = deposit(t.Context(), client, fmt.Sprint(i), time.Duration(50+i)*time.Millisecond)
				}
				if !errors.Is(err, shard.ErrEnded) {
					t.Errorf("a call failed before the node ended: %v", err)
				}
			})
		}
		time.Sleep(time.Second)
		began := time.Now() // virtual time
		if err := c.Node(1).Leave(t.Context()); err != nil || time.Since(began) > 5*time.Second {
			t.Errorf("Leave = %v after %v", err, time.Since(began))
		}
		callers.Wait()
	})
}
