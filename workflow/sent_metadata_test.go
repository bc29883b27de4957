//go:build full || acceptance

package workflow_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestMessagesOfARunHaveItsTenantAndTheirOwnTime(t *testing.T) {
	type tenantKey struct{}
	type sentKey struct{}
	stamps := intercept.Interceptor{
		Send: func(ctx context.Context, m intercept.Message) func(error) {
			tenant, _ := ctx.Value(tenantKey{}).(string)
			m.Metadata["tenant"], m.Metadata["sent"] = cmp.Or(tenant, "nobody"), time.Now().UTC().Format("15:04")
			return nil
		},
		Handle: func(ctx context.Context, m intercept.Message) (context.Context, func(error)) {
			return context.WithValue(context.WithValue(ctx, tenantKey{}, m.Metadata["tenant"]), sentKey{}, m.Metadata["sent"]), nil
		},
	}
	describe := func(ctx context.Context) (string, error) {
		return fmt.Sprint(ctx.Value(tenantKey{}), " at ", ctx.Value(sentKey{})), nil
	}
	desks := entity.Stored[int]("desk")
	read := entity.Method(desks, "read", func(_ *int, c entity.Ctx, _ int) (string, error) { return describe(c) })
	child := workflow.New("child", func(w workflow.Ctx, _ int) (string, error) { return workflow.Step(w, "read", describe) })
	parent := workflow.New("parent", func(w workflow.Ctx, _ int) (string, error) {
		slept := workflow.Sleep(w, "sleep", 10*time.Minute)
		ofCall, called := workflow.Call(w, "call", read, "a", 0)
		ofChild, err := workflow.Child(w, "child", child, "a", 0)
		return ofCall + ", " + ofChild, errors.Join(slept, called, err)
	})
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New(t, 1, func(n *troupe.Node) (context.Context, error) {
			return entity.Join(t.Context(), n, entity.Sharding{Shards: 1}, desks, child, parent)
		}, func(_ int, c *troupe.Config) {
			c.Store, c.Interceptors = store.NewMemory(), []intercept.Interceptor{stamps}
		})
		ctx, cancel := context.WithTimeout(context.WithValue(c.App(0), tenantKey{}, "acme"), time.Hour)
		defer cancel()
		unstarted := parent.From(ctx).Start(ctx, "a", 0)
		got, err := parent.From(ctx).Result(ctx, "a")
		err = errors.Join(unstarted, err)
		if want := "acme at 00:10, acme at 00:10"; got != want || err != nil {
			t.Errorf("the call and the child have got %q, %v; want %q", got, err, want)
		}
	})
}
