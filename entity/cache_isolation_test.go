//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func TestTransactionNeitherReadsNorFillsTheCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newCachedApp(t)
		read := func(ctx context.Context, c *entity.Client[counter]) (int, error) {
			return a.sum(ctx, c.WithMaxAge(time.Hour), "a", "")
		}
		undone := entity.Transaction(a.typ, "undone", func(_ *counter, c entity.Ctx, want int) (int, error) {
			equal(t, ok(read(c, a.typ.On(c))), want)
			ok(a.add(c, a.typ.On(c), "a", 10))
			derived, cancel := context.WithCancel(c)
			defer cancel()
			equal(t, ok(read(derived, a.typ.On(c))), want+10)
			return 0, ErrFunds
		})
		a.start(1, nil)
		a.expect("", 5, 5)
		equal(t, errors.Is(errorOf(undone(t.Context(), a.App(0), "b", 5)), ErrFunds), true)
		equal(t, ok(read(t.Context(), a.App(0))), 5)

		equal(t, a.add.Tell(t.Context(), a.App(0), "a", 2), nil)
		time.Sleep(time.Second)
		equal(t, ok(read(t.Context(), a.App(0))), 5) // a send leaves the cached result
		equal(t, errors.Is(errorOf(undone(t.Context(), a.App(0), "b", 7)), ErrFunds), true)
	})
}

// The request has its own goroutine, where no caller could recover from a panic.
func TestCachedViewSurvivesAPanickingInterceptor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var broken atomic.Bool
		hooks := intercept.Interceptor{Send: func(context.Context, intercept.Message) func(error) {
			if broken.Load() {
				panic("on purpose")
			}
			return nil
		}}
		a := newCachedApp(t)
		join := func(n *troupe.Node) (*entity.Client[counter], error) { return a.typ.Join(n) }
		cached := troupetest.New(t, 1, join, func(_ int, c *troupe.Config) {
			c.Store, c.Interceptors = store.NewMemory(), []intercept.Interceptor{hooks}
		}).App(0).WithMaxAge(time.Hour)
		ok(a.add(t.Context(), cached, "a", 5))
		broken.Store(true)
		_, err := a.sum(t.Context(), cached, "a", "")
		equal(t, strings.Contains(fmt.Sprint(err), "on purpose"), true)
		equal(t, entity.OutcomeOf(err), entity.Unknown)
		broken.Store(false)
		equal(t, ok(a.sum(t.Context(), cached, "a", "")), 5)
	})
}
