//go:build full || acceptance

package troupetest_test

import (
	"context"
	"maps"
	"sync"
	"testing"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestAnOrderIsChargedOnce(t *testing.T) {
	var charges sync.Map // a payment service, which takes each key once
	checkout := workflow.New("checkout", func(w workflow.Ctx, cents int) (int, error) {
		return workflow.Step(w, "charge", func(ctx context.Context) (int, error) {
			charges.Store(entity.TaskKey(ctx), cents)
			return cents, nil
		})
	})
	type app = *workflow.Runs[int, int]
	setup := func(n *troupe.Node) (app, error) { return checkout.Join(n) }

	troupetest.Explore(t, troupetest.Options{Seeds: 20}, setup, func(s *troupetest.Sim[app]) {
		charges.Clear() // each run starts empty
		err := s.Do(func(ctx context.Context, orders app) error { return orders.Start(ctx, "order-1", 250) })
		s.Settle()
		if n := len(maps.Collect(charges.Range)); n != 1 || err != nil {
			s.Errorf("%d charges, error %v", n, err)
		}
	})
}
