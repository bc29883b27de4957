package flow_test

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver/flow"
	"github.com/troupe-go/troupe/troupetest"
)

// A lineCounter counts the lines of a log.
type lineCounter struct{ atomic.Int32 }

func (c *lineCounter) Write(line []byte) (int, error) {
	c.Add(1)
	return len(line), nil
}

func TestWhyNamesAStreamWithAnUnacknowledgedDelivery(t *testing.T) {
	for name, consumerNode := range map[string]int{"on one node": 0, "on two nodes": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var lines lineCounter
				c := troupetest.New[any](t, 2, nil, func(_ int, c *troupe.Config) { c.Log = slog.New(slog.NewTextHandler(&lines, nil)) })
				producer := must(squares.Produce(t.Context(), c.Node(0)))
				deliveries := make(chan square, 10)
				must(actor.Spawn(c.Node(consumerNode), "sink", func(a *actor.Ctx[square]) (actor.Behavior[square], error) {
					_, err := squares.Consume(a, c.Node(consumerNode), flow.To(a.Self(), func(d square) square { return d }))
					return func(_ *actor.Ctx[square], d square) error { deliveries <- d; return nil }, err
				}))
				time.Sleep(time.Minute)
				lines.Store(0)
				must(producer.Send(t.Context(), 1))
				must(producer.Send(t.Context(), 4))
				time.Sleep(10 * time.Minute)
				for node := range consumerNode + 1 {
					waits := c.Node(node).Why().Waits
					equal(t, len(waits), 1)
					w := waits[0]
					equal(t, w.What, "running") // No alert fires for this kind.
					equal(t, strings.Contains(w.Why, `"squares"`) && strings.HasSuffix(w.Why, "message 1"), true)
					equal(t, time.Since(w.Since).Round(time.Second), 10*time.Minute)
					equal(t, len(w.On) == 1, node != consumerNode)
				}
				equal(t, len(deliveries), 1)
				equal(t, lines.Load(), 0)
				(<-deliveries).Ack()
				(<-deliveries).Ack()
				time.Sleep(time.Second)
				equal(t, len(c.Node(0).Why().Waits)+len(c.Node(1).Why().Waits), 0)
			})
		})
	}
}

func TestWhyOmitsQuickDeliveriesAndClosedConsumers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := start(t, 1, nil)
		producer := must(squares.Produce(ctx, c.Node(0)))
		consumer := must(squares.Consume(ctx, c.Node(0), func(ctx context.Context, _ flow.Message[int]) error {
			<-ctx.Done()
			return ctx.Err()
		}))
		time.Sleep(time.Minute)
		must(producer.Send(ctx, 1))
		time.Sleep(time.Second / 2)
		equal(t, len(c.Node(0).Why().Waits), 0)
		time.Sleep(time.Second)
		equal(t, len(c.Node(0).Why().Waits), 1)
		consumer.Close()
		equal(t, len(c.Node(0).Why().Waits), 0)
	})
}
