package entity_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
)

// Settled reads the balance in a method. Called durably, it runs after the messages that are already stored.
var Settled = entity.Method(Wallets, "settled", func(w *Wallet, _ entity.Ctx, _ entity.None) (int64, error) { return w.Cents, nil })

func ExampleTask_Start() {
	Users := entity.Stored[string]("user")
	Welcome := entity.NewTask[string, entity.None]("welcome")
	SignUp := entity.Method(Users, "sign-up", func(stored *string, c entity.Ctx, email string) (entity.None, error) {
		*stored = email
		Welcome.Start(c, email)
		return entity.None{}, nil
	})
	sent := make(chan string, 1)
	mail := func(_ context.Context, to string) (entity.None, error) {
		sent <- to
		return entity.None{}, nil
	}
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, Welcome.Using(mail), Users))
	ok(SignUp(ctx, Users, "ann", "ann@example.com"))
	fmt.Println(<-sent)
	// Output: ann@example.com
}

func ExamplePermanent() {
	errorOf := func(status int) error {
		switch status {
		case http.StatusOK:
			return nil
		case http.StatusBadRequest:
			return entity.Permanent(errors.New("the address is invalid")) // fails at once
		case http.StatusTooManyRequests:
			return entity.RetryAfter(time.Minute, errors.New("over the quota"))
		default:
			return fmt.Errorf("status %d", status) // retried with backoff
		}
	}
	fmt.Println(entity.IsPermanent(errorOf(400)), entity.IsPermanent(errorOf(429)), entity.IsPermanent(errorOf(503)))
	// Output: true false false
}

func ExampleOp_SendDurable() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, Wallets))

	now := Deposit.SendDurable(ctx, Wallets, "ann", 500)
	later := Deposit.SendAt(ctx, Wallets, "ann", time.Now().Add(24*time.Hour), 100)
	balance, err := Withdraw.CallDurable(ctx, Wallets, "ann", 200) // runs after the first deposit
	fmt.Println(now, later, balance, err)

	refund := entity.WithKey(ctx, "refund-17")
	fmt.Println(Deposit.SendDurable(refund, Wallets, "ann", 50))
	fmt.Println(Deposit.SendDurable(refund, Wallets, "ann", 50)) // has no further effect
	fmt.Println(Settled.CallDurable(ctx, Wallets, "ann", entity.None{}))
	// Output:
	// <nil> <nil> 300 <nil>
	// <nil>
	// <nil>
	// 350 <nil>
}

func ExampleOp_Remind() {
	Users, notices := entity.Stored[string]("user"), make(chan string, 3)
	Notify := entity.Method(Users, "notify", func(_ *string, c entity.Ctx, text string) (entity.None, error) {
		c.AfterCommit(func(context.Context) { notices <- text })
		return entity.None{}, nil
	})
	const trial = time.Millisecond
	SignUp := entity.Method(Users, "sign-up", func(_ *string, c entity.Ctx, _ entity.None) (entity.None, error) {
		Notify.Remind(c, "trial", deliver.After(trial), "your trial has ended")
		Notify.Remind(c, "digest", deliver.Every(7*24*time.Hour), "your week")
		return entity.None{}, nil
	})
	Unsubscribe := entity.Method(Users, "unsubscribe", func(_ *string, c entity.Ctx, _ entity.None) (entity.None, error) {
		c.CancelReminder("digest")
		return entity.None{}, nil
	})
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	users := ok(Users.In(sandbox))
	ok(SignUp(ctx, users, "ann", entity.None{}))
	ok(Unsubscribe(ctx, users, "ann", entity.None{}))
	fmt.Println(<-notices)
	// Output: your trial has ended
}

func ExampleCtx_Delete() {
	Accounts := entity.Stored[Wallet]("account")
	PayIn := entity.Method(Accounts, "pay-in", (*Wallet).Deposit)
	Close := entity.Method(Accounts, "close", func(w *Wallet, c entity.Ctx, _ entity.None) (int64, error) {
		id := c.ID()
		c.Delete()
		c.AfterCommit(func(context.Context) { fmt.Println("closed", id) })
		return w.Cents, Deposit.SendDurable(c, Wallets, id, w.Cents)
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, Accounts, Wallets))
	ok(PayIn(ctx, Accounts, "ann", 70))
	ok(Close(ctx, Accounts, "ann", entity.None{}))
	fmt.Println(Settled.CallDurable(ctx, Wallets, "ann", entity.None{}))
	// Output:
	// closed ann
	// 70 <nil>
}
