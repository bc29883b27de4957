package sockets

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/live"
)

// connect opens a connection to an entity of the type t, as the caller of ctx. Only a refusal by
// the entity is final. to may be nil.
func connect(ctx context.Context, to *send.Client, t *spec.Type, id string, o live.Options) (conn *live.Conn, err error) {
	err = to.CheckWatch(ctx, t)
	if err == nil {
		conn, err = to.Hub.Connect(ctx, id, extension.CallerOf(ctx), o)
	}
	if outcome, _ := callerr.LeastKnown(err); outcome == callerr.Rejected {
		return nil, err
	}
	if err != nil {
		return nil, callerr.WithOutcome(fmt.Errorf("connect to %s/%s: %w", t.Name, printable.ID(id), err), callerr.NotHandled)
	}
	return conn, nil
}

// Listen connects to an entity, and yields a pointer to each value of one push, or nil for a reset.
// It returns nil if yield ends the loop, or the entity is deleted. to may be nil.
func Listen(ctx context.Context, p *spec.Push, to *send.Client, id string, yield func(any) bool) error {
	if p.Err != nil {
		return callerr.WithOutcome(p.Err, callerr.NotHandled)
	}
	ready := make(chan struct{}, 1)
	conn, err := connect(ctx, to, p.Type, id, live.Options{Pushes: []string{p.Name}, Ready: func() {
		wake.Signal(ready)
	}})
	if err == nil {
		defer conn.Close()
	}
	for more := true; more && err == nil; {
		var next *live.Push
		var value any
		next, err = awaitPush(ctx, conn, ready)
		if err == nil && next.Name != "" {
			value, err = p.Decode(ctx, next.Data)
		}
		if err == nil {
			more = yield(value)
		}
	}
	if errors.Is(err, live.ErrDeleted) {
		return nil
	}
	return err
}

func awaitPush(ctx context.Context, conn *live.Conn, ready <-chan struct{}) (*live.Push, error) {
	for ctx.Err() == nil {
		next, err := conn.Next()
		if next != nil || err != nil {
			return next, err
		}
		wake.Await(ctx, ready)
	}
	return nil, ctx.Err()
}
