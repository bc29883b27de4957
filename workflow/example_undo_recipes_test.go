package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

const errCardRefused = entity.Error("the card was refused")

// A cardProvider stands for a payment service that applies each idempotency key once. A receipt names its key.
type cardProvider struct {
	mu              sync.Mutex
	charged, voided map[string]bool
	lostReplies     int
}

func newCardProvider() *cardProvider {
	return &cardProvider{charged: map[string]bool{}, voided: map[string]bool{}}
}

func (p *cardProvider) Charge(key string) (receipt string, _ error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.voided[key] {
		return "", errCardRefused
	}
	p.charged[key] = true
	if p.lostReplies > 0 {
		p.lostReplies--
		return "", errors.New("no reply")
	}
	return "receipt " + key, nil
}

// Void reverses the charge with a key, if there is one, and refuses that key from then on.
func (p *cardProvider) Void(key string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.charged, key)
	p.voided[key] = true
	return nil
}

func (p *cardProvider) Refund(receipt string) error {
	return p.Void(strings.TrimPrefix(receipt, "receipt "))
}

func (p *cardProvider) IsVoided(key string) (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.voided[key], nil
}

func (p *cardProvider) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return fmt.Sprint(len(p.charged), " charged, ", len(p.voided), " reversed")
}

// pay charges the card in one attempt. Its undo refunds a charge that has a receipt, and voids one that may exist.
func (p *cardProvider) pay(w workflow.Ctx, _ entity.None) (string, error) {
	w.Undo("charge", func(w workflow.Ctx) error {
		receipt, outcome, _ := workflow.UndoOutcome[string](w)
		if outcome == entity.Rejected {
			return nil
		}
		_, err := workflow.Step(w, "refund", func(context.Context) (none entity.None, _ error) {
			if outcome == entity.Succeeded {
				return none, p.Refund(receipt)
			}
			return none, p.Void(w.UndoKey()) // the outcome is unknown
		})
		return err
	})
	return workflow.Step(w, "charge", func(ctx context.Context) (string, error) {
		return p.Charge(entity.TaskKey(ctx))
	}, entity.Attempts(1))
}

// joinInSandbox returns a context from which the declared types and workflows can be reached.
func joinInSandbox(declared ...entity.Joinable) (_ context.Context, stop func()) {
	sandbox := entity.NewStrictSandbox()
	ctx, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, declared...)
	check(err)
	return ctx, func() { sandbox.Close() }
}

// The first order loses the reply to its charge, and the second fails after its charge. Both get their money back.
func ExampleUndoOutcome() {
	provider := newCardProvider()
	provider.lostReplies = 1
	Orders := workflow.New("order", func(w workflow.Ctx, none entity.None) (string, error) {
		if _, err := provider.pay(w, none); err != nil {
			return "", err
		}
		return "", errors.New("no carrier")
	})
	ctx, stop := joinInSandbox(Orders)
	defer stop()
	for _, id := range []string{"order-1", "order-2"} {
		check(Orders.Start(ctx, id, entity.None{}))
		_, err := Orders.Result(ctx, id)
		fmt.Printf("%v: %v\n", err, provider)
	}
	// Output:
	// no reply: 0 charged, 1 reversed
	// no carrier: 0 charged, 2 reversed
}

// This provider cannot block a key. The charge ends only with the provider's answer, so the undo knows what to refund.
func ExampleUndoOutcome_providerThatCannotBlockAKey() {
	provider := newCardProvider()
	provider.lostReplies = 1
	Orders := workflow.New("order", func(w workflow.Ctx, _ entity.None) (string, error) {
		w.Undo("charge", func(w workflow.Ctx) error {
			receipt, _, declined := workflow.UndoOutcome[string](w)
			if declined != nil { // only the provider's answer ends this step
				return nil
			}
			_, err := workflow.Step(w, "refund", func(context.Context) (entity.None, error) {
				return entity.None{}, provider.Refund(receipt)
			})
			return err
		})
		_, err := workflow.Step(w, "charge", func(ctx context.Context) (string, error) {
			return provider.Charge(entity.TaskKey(ctx))
		}, entity.Attempts(0), entity.RetryFor(entity.Forever), entity.Uninterruptible())
		return "", errors.Join(err, errors.New("no carrier"))
	}, workflow.StepDefaults(entity.Backoff(time.Millisecond, time.Second)))
	ctx, stop := joinInSandbox(Orders)
	defer stop()
	check(Orders.Start(ctx, "order-1", entity.None{}))
	_, err := Orders.Result(ctx, "order-1")
	fmt.Printf("%v: %v\n", err, provider)
	// Output: no carrier: 0 charged, 1 reversed
}

// The subscription is cancelled after its first month has shipped. That month is not refunded.
func ExampleCtx_Undo_pointOfNoReturn() {
	const period = 30 * 24 * time.Hour
	provider := newCardProvider()
	Month := workflow.New("month", func(w workflow.Ctx, none entity.None) (int, error) {
		if _, err := provider.pay(w, none); err != nil { // a Step with an Undo
			return 0, err
		}
		return workflow.Call(w, "ship", Reserve, "coffee", 1)
	})
	Subscriptions := workflow.New("subscription", func(w workflow.Ctx, month int) (int, error) {
		_, err := workflow.Child(w, "month", Month, w.ChildID("month"), entity.None{})
		if err != nil || month == 12 {
			return month, err
		}
		if err := workflow.Sleep(w, "next month", period); err != nil {
			return month, err
		}
		return 0, workflow.Continue(w, month+1)
	})
	ctx, stop := joinInSandbox(Stocks, Month, Subscriptions)
	defer stop()
	runs := Subscriptions.From(ctx)
	check(runs.Start(ctx, "ann", 1))
	for update, err := range runs.Watch(ctx, "ann", 0) {
		check(err)
		if pending := update.Value.Pending; len(pending) > 0 && pending[0].Name == "next month" {
			break
		}
	}
	check(runs.Cancel(ctx, "ann"))
	_, err := runs.Result(ctx, "ann")
	fmt.Printf("%v: %v\n", err, provider)
	// Output: workflow: cancelled: 1 charged, 0 reversed
}

// The reply to the card's charge is lost. The child voids that charge before the invoice is sent.
func ExampleCtx_Undo_fallback() {
	provider := newCardProvider()
	provider.lostReplies = 1
	ByCard := workflow.New("by-card", provider.pay)
	sendInvoice := func(context.Context) (string, error) { return "invoice", nil }
	Orders := workflow.New("order", func(w workflow.Ctx, none entity.None) (string, error) {
		w.Undo("card", func(w workflow.Ctx) error { // runs only if the child has succeeded
			receipt, _, _ := workflow.UndoOutcome[string](w)
			_, err := workflow.Step(w, "refund", func(context.Context) (entity.None, error) {
				return none, provider.Refund(receipt)
			})
			return err
		})
		receipt, err := workflow.Child(w, "card", ByCard, w.ChildID("card"), none)
		if err == nil || errors.Is(err, workflow.ErrCancelled) || errors.Is(err, workflow.ErrTerminated) {
			return receipt, err
		}
		return workflow.Step(w, "invoice", sendInvoice)
	})
	ctx, stop := joinInSandbox(ByCard, Orders)
	defer stop()
	check(Orders.Start(ctx, "order-1", entity.None{}))
	paidBy, err := Orders.Result(ctx, "order-1")
	check(err)
	fmt.Printf("%v: %v\n", paidBy, provider)
	// Output: invoice: 0 charged, 1 reversed
}

// The restarted run gets the webhook of its refunded charge again. It passes over that, and waits for the right one.
func ExampleManager_Restart_webhook() {
	type Settlement struct{ Receipt string }
	Settled := workflow.NewSignal[Settlement]("charge-settled")
	provider, receipts, carrier := newCardProvider(), make(chan string, 1), errors.New("no carrier")
	Orders := workflow.New("order", func(w workflow.Ctx, none entity.None) (int, error) {
		receipt, err := provider.pay(w, none)
		if err != nil {
			return 0, err
		}
		w.Undo("announce", func(workflow.Ctx) error { return nil })
		if _, err := workflow.Step(w, "announce", func(context.Context) (int, error) { receipts <- receipt; return 0, nil }); err != nil {
			return 0, err
		}
		webhooks := 0
		for settled := false; !settled; webhooks++ {
			event, err := Settled.Wait(w, fmt.Sprint("webhook ", webhooks), time.Hour)
			if err != nil {
				return 0, err
			}
			settled = event.Receipt == receipt
		}
		return workflow.Step(w, "ship", func(context.Context) (int, error) { return webhooks, carrier }, entity.Attempts(1))
	})
	ctx, stop := joinInSandbox(Orders)
	defer stop()
	runs := Orders.From(ctx)
	check(runs.Start(ctx, "order-1", entity.None{}))
	check(Settled.Send(ctx, runs, "order-1", Settlement{<-receipts}))
	fmt.Println(runs.Result(ctx, "order-1"))

	carrier = nil
	preview, err := runs.Restart(ctx, "order-1", workflow.DryRun())
	check(err)
	last := preview[len(preview)-1]
	fmt.Printf("%s: %s\n", last.Name, last.Warning)
	_, err = runs.Restart(ctx, "order-1")
	check(err)
	check(Settled.Send(ctx, runs, "order-1", Settlement{<-receipts}))
	fmt.Println(runs.Result(ctx, "order-1"))
	// Output:
	// 0 no carrier
	// webhook 0: signal put back
	// 2 <nil>
}

// The order is refunded, restarted and paid. A restore then loses the run, and a new run does not charge again.
func ExampleCtx_Undo_keyThatSurvivesARestore() {
	provider, carrier := newCardProvider(), errors.New("no carrier")
	Orders := workflow.New("order", func(w workflow.Ctx, none entity.None) (string, error) {
		w.Undo("choose key", func(workflow.Ctx) error { return nil }) // so that a restart chooses again
		key, err := workflow.Step(w, "choose key", func(context.Context) (string, error) {
			for n := 1; ; n++ {
				key := fmt.Sprint("checkout/", w.ID(), "/charge/", n)
				if voided, err := provider.IsVoided(key); err != nil || !voided {
					return key, err
				}
			}
		})
		if err != nil {
			return "", err
		}
		w.Undo("charge", func(w workflow.Ctx) error {
			_, err := workflow.Step(w, "void", func(context.Context) (entity.None, error) { return none, provider.Void(key) })
			return err
		})
		receipt, err := workflow.Step(w, "charge", func(context.Context) (string, error) { return provider.Charge(key) })
		if err != nil {
			return "", err
		}
		return workflow.Step(w, "ship", func(context.Context) (string, error) { return receipt, carrier }, entity.Attempts(1))
	})
	report := func(ctx context.Context) {
		receipt, err := Orders.Result(ctx, "order-1")
		fmt.Printf("%q %v: %v\n", receipt, err, provider)
	}
	ctx, stop := joinInSandbox(Orders)
	defer stop()
	check(Orders.Start(ctx, "order-1", entity.None{}))
	report(ctx)

	carrier = nil
	_, err := Orders.From(ctx).Restart(ctx, "order-1")
	check(err)
	report(ctx)

	restored, stop := joinInSandbox(Orders) // from a backup that lacks the run
	defer stop()
	check(Orders.From(restored).Start(restored, "order-1", entity.None{}))
	report(restored)
	// Output:
	// "" no carrier: 0 charged, 1 reversed
	// "receipt checkout/order-1/charge/2" <nil>: 1 charged, 1 reversed
	// "receipt checkout/order-1/charge/2" <nil>: 1 charged, 1 reversed
}
