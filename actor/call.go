package actor

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/internal/basics/askstate"
)

// A callPromise implements [askstate.Call], which documents its methods.
type callPromise promise[[]byte]

func (c *callPromise) promise() *promise[[]byte] { return (*promise[[]byte])(c) }

func (c *callPromise) Begin(ctx context.Context, timeout time.Duration) (askstate.Answerer[[]byte], uint64) {
	p := c.promise()
	p.setAsker(nil)
	return p, p.begin(ctx, timeout)
}

func (c *callPromise) OwnLimit() (time.Time, time.Duration) { return c.deadline, c.limit }

func (c *callPromise) Memo() *any { return &c.memo }

func (c *callPromise) Wait(ctx context.Context, ask uint64, to askstate.Recipient) ([]byte, error) {
	p := c.promise()
	result, _, err := p.wait(ctx, ask)
	if err != nil {
		return nil, p.failure(ask, to, true)
	}
	p.recycle()
	return result, nil
}
