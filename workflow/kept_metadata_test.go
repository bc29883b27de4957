//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestAnEmptyValueReplacesNoneOfARunsMetadata(t *testing.T) {
	type tenantKey struct{}
	tenantOf := func(ctx context.Context) (string, error) {
		tenant, _ := ctx.Value(tenantKey{}).(string)
		return tenant, nil
	}
	tenants := intercept.Interceptor{
		Send: func(ctx context.Context, m intercept.Message) func(error) {
			m.Metadata["tenant"], _ = tenantOf(ctx)
			return nil
		},
		Handle: func(ctx context.Context, m intercept.Message) (context.Context, func(error)) {
			if strings.HasPrefix(m.Name, "troupe.") {
				return ctx, nil
			}
			return context.WithValue(ctx, tenantKey{}, m.Metadata["tenant"]), nil
		},
	}
	desks := entity.Stored[int]("desk")
	read := entity.Method(desks, "read", func(_ *int, c entity.Ctx, _ int) (string, error) { return tenantOf(c) })
	child := workflow.New("child", func(w workflow.Ctx, _ int) (string, error) { return workflow.Call(w, "call", read, "b", 0) })
	parent := workflow.New("parent", func(w workflow.Ctx, _ int) (string, error) {
		ofStep, stepped := workflow.Step(w, "step", tenantOf)
		ofCall, called := workflow.Call(w, "call", read, "a", 0)
		ofChild, err := workflow.Child(w, "child", child, "a", 0)
		return ofStep + "," + ofCall + "," + ofChild, errors.Join(stepped, called, err)
	})
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New(t, 1, func(n *troupe.Node) (context.Context, error) {
			return entity.Join(t.Context(), n, entity.Sharding{Shards: 1}, desks, child, parent)
		}, func(_ int, c *troupe.Config) {
			c.Store, c.Interceptors = store.NewMemory(), []intercept.Interceptor{tenants}
		})
		ctx := context.WithValue(c.App(0), tenantKey{}, "acme")
		unstarted := parent.From(ctx).Start(ctx, "a", 0)
		got, err := parent.From(ctx).Result(ctx, "a")
		err = errors.Join(unstarted, err)
		if want := "acme,acme,acme"; got != want || err != nil {
			t.Errorf("the step, the call and the child have got %q, %v; want %q", got, err, want)
		}
	})
}
