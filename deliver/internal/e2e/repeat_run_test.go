//go:build full || acceptance

package e2e

import (
	"context"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// shortKeys keeps every result for a minute, which spares a test the simulation of a day.
type shortKeys struct{ *unreadableInbox }

func (s shortKeys) Commit(ctx context.Context, b driver.Batch) error {
	for _, w := range b.Writes {
		for i := range w.Results {
			w.Results[i].TTL = time.Minute
		}
	}
	return s.unreadableInbox.Commit(ctx, b)
}

func TestARepeatedSignalToAReusedRunIDHasNoEffect(t *testing.T) {
	inBubble(t, func(a *app) {
		paid := workflow.NewSignal[int]("paid")
		invoice := workflow.New("invoice", func(w workflow.Ctx, _ int) (int, error) {
			first, _ := paid.Wait(w, "first", 10*time.Minute) // a timeout counts as 0
			second, _ := paid.Wait(w, "second", 10*time.Minute)
			return first + second, nil
		})
		a.on = func(c entity.Ctx, _ string) error {
			return paid.Send(entity.WithKey(c, "payment"), invoice.On(c), "run", 100)
		}
		db := shortKeys{&unreadableInbox{slowStore: a.db}}
		a.startOn(db)
		ctx, err := entity.Join(a.t.Context(), a.Node(0), a.sharding, invoice)
		a.is(err, nil)
		runs := invoice.From(ctx)
		for use := range 3 {
			a.is(runs.Start(ctx, "run", 0), nil)
			a.send("payer", "original")
			time.Sleep(time.Second)
			db.broken.Store(true)
			_, err = a.add(ctx, a.App(0), "payer", "repeat")
			a.is(err, nil)
			time.Sleep(5 * time.Minute)
			db.broken.Store(false)
			total, err := runs.Result(ctx, "run")
			a.equal([]any{use, total, err}, []any{use, 100, nil})
			a.is(runs.Delete(ctx, "run"), nil)
		}
	})
}
