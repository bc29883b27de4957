package main

import (
	"context"
	"strings"

	"github.com/troupe-go/troupe/entity"
)

// An owner is the ID of the desk or the run for which a caller has started work.
type owner string

func (o owner) CallerName() string { return string(o) }

func actingAs(ctx context.Context, id string) context.Context {
	return must(entity.WithCaller(ctx, owner(id)))
}

// checkCaller accepts no caller, because the release drops it, but not that of other work.
func checkCaller(ctx context.Context, e effect) {
	if o, ok := entity.Caller[owner](ctx); ok {
		equal(e.Name+" belongs to its caller "+string(o), strings.HasPrefix(e.Name, string(o)), true)
	}
}
