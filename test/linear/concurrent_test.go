package linear

import (
	"errors"
	"sync"
	"time"

	"github.com/troupe-go/troupe/entity"
)

// atOnce calls f for all wallets but the initiator's, each in its own goroutine.
func atOnce(op walletOp, f func(wallet int) error) error {
	var errs [len(wallets{})]error
	var calls sync.WaitGroup
	for i := range errs {
		if i != op.From {
			calls.Go(func() { errs[i] = f(i) })
		}
	}
	calls.Wait()
	return errors.Join(errs[:]...)
}

// spread adds 1 to all other wallets at once. One of them first panics in a method. Now and then the initiator pauses
// or panics while it has their locks.
func (a *walletApp) spread(_ *int, c entity.Ctx, op walletOp) (seen wallets, _ error) {
	err := atOnce(op, func(i int) error {
		if i == op.To {
			_, _ = a.call(c, c, walletOp{Kind: "panic", From: i, Sum: 100})
		}
		one, err := a.call(c, c, walletOp{Kind: "deposit", From: i, Sum: 1})
		seen[i] = one[i]
		return err
	})
	switch a.spreads.Add(1) % 24 {
	case 5:
		time.Sleep(300 * time.Millisecond)
	case 11:
		panic("a bug in the initiator")
	}
	return seen, err
}

func (a *walletApp) depositAndPanic(n *int, c entity.Ctx, op walletOp) (wallets, error) {
	_, _ = a.deposit(n, c, op)
	panic("a bug in a participant")
}

// gather has the two other wallets add 1 to op.To at once. If their calls interleaved, one addition would be lost.
func (a *walletApp) gather(_ *int, c entity.Ctx, op walletOp) (wallets, error) {
	return wallets{}, atOnce(op, func(i int) (err error) {
		if i != op.To {
			_, err = a.call(c, c, walletOp{Kind: "increment", From: i, To: op.To})
		}
		return err
	})
}

func (a *walletApp) increment(_ *int, c entity.Ctx, op walletOp) (wallets, error) {
	seen, err := a.call(c, c, walletOp{Kind: "view", From: op.To})
	if err != nil {
		return seen, err
	}
	time.Sleep(time.Millisecond)
	return a.call(c, c, walletOp{Kind: "set", From: op.To, Sum: seen[op.To] + 1})
}

func (a *walletApp) set(n *int, c entity.Ctx, op walletOp) (wallets, error) {
	return a.deposit(n, c, walletOp{From: op.From, Sum: op.Sum - *n})
}
