package observe

import (
	"cmp"
	"context"

	"github.com/troupe-go/troupe/intercept"
)

// This file lets work that has stored its metadata, such as a run, send messages on behalf of the request that began it.

// SameTrace is a key of metadata. It marks a durable message that continues its sender's trace instead of starting one.
const SameTrace = "troupe.same-trace"

// Resume is the name under which interceptors handle the metadata of [Chain.Restore].
const Resume = "troupe.resume"

// Carried implements [Carrier] for metadata that was stored.
func (m Metadata) Carried() (_ Metadata, durable bool) { return m, true }

// InSameTrace sets or removes the mark [SameTrace]. Empty metadata stays empty.
func (m Metadata) InSameTrace(same bool) Metadata {
	if m == "" {
		return ""
	}
	decoded := m.decode()
	delete(decoded, SameTrace)
	if same {
		decoded[SameTrace] = "1"
	}
	return encodeOr(decoded, m)
}

// with returns m with the values that interceptors have set again. A tracestate belongs to the traceparent beside it.
// An empty value replaces none, because it comes from an interceptor whose Handle has ignored [Resume].
func (m Metadata) with(fresh intercept.Metadata) Metadata {
	all := m.decode()
	if fresh["traceparent"] != "" {
		delete(all, "tracestate")
	}
	for key, value := range fresh {
		all[key] = cmp.Or(value, all[key])
	}
	return encodeOr(all, m)
}

// encodeOr returns fallback if m is too large.
func encodeOr(m intercept.Metadata, fallback Metadata) Metadata {
	if encoded := encode(m); len(encoded) <= intercept.MaxMetadata {
		return encoded
	}
	return fallback
}

type handlingKey struct{}

func (h *handling) Value(key any) any {
	if key == (handlingKey{}) {
		return h
	}
	return h.Context.Value(key)
}

// SendAs has a handler send its messages on behalf of origin until it calls restore. For each message, the interceptors
// first handle origin under the name [Resume]. A value that they pass on is then that of origin, while one that they
// compute, such as a time, is new. The keys that they do not set again are kept.
func SendAs(handler context.Context, origin Metadata) (restore func()) {
	if origin == "" {
		return func() {}
	}
	h, intercepted := handler.Value(handlingKey{}).(*handling)
	if !intercepted {
		return func() {}
	}
	before := h.origin.Swap(&origin)
	return func() { h.origin.Store(before) }
}

// originOf returns the message that is being handled, and the origin, which is nil outside [SendAs].
func originOf(ctx context.Context) (*intercept.Message, *Metadata) {
	if h, intercepted := ctx.Value(handlingKey{}).(*handling); intercepted {
		return &h.message, h.origin.Load()
	}
	return nil, nil
}

// Restore returns the values that the interceptors derive from the stored metadata of some work.
func (c Chain) Restore(typ, id string, stored Metadata) context.Context {
	values, done := c.Handle(intercept.Message{Type: typ, ID: id, Name: Resume}, stored)
	done(nil)
	return values
}

// An Overlay is a context in which the values of another take precedence.
type Overlay struct {
	context.Context
	Values context.Context
}

// Value implements [context.Context].
func (o Overlay) Value(key any) any {
	if v := o.Values.Value(key); v != nil {
		return v
	}
	return o.Context.Value(key)
}

// Renew passes stored metadata through the interceptors, as if a durable message m were handled and sent again. A
// tracer thereby starts a linked trace. The keys that no interceptor sets again are kept.
func (c Chain) Renew(m intercept.Message, stored Metadata) Metadata {
	if len(c) == 0 || stored == "" {
		return stored
	}
	stored = stored.InSameTrace(false)
	values, done := c.Handle(m, stored)
	done(c.Send(values, m, func(renewed Metadata) error {
		stored = stored.with(renewed.decode())
		return nil
	}))
	return stored
}
