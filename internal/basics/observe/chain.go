package observe

import (
	"cmp"
	"context"
	"net/url"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/troupe-go/troupe/intercept"
)

// A Chain runs a node's interceptors.
type Chain []intercept.Interceptor

// Metadata is encoded metadata: a URL query string. It is stored and sent in this form.
type Metadata string

func encode(m intercept.Metadata) Metadata {
	values := make(url.Values, len(m))
	for key, value := range m {
		values.Set(key, value)
	}
	return Metadata(values.Encode())
}

func (m Metadata) decode() intercept.Metadata {
	values, _ := url.ParseQuery(string(m)) // keeps the valid pairs
	decoded := make(intercept.Metadata, len(values))
	for key := range values {
		decoded[key] = values.Get(key)
	}
	return decoded
}

// A Carrier is the receipt of a message that may have metadata.
type Carrier interface {
	Carried() (m Metadata, durable bool)
}

// NameOf returns the intercept.Message.Name of a message.
func NameOf(m any) string {
	switch named := m.(type) {
	case nil:
		return "nil"
	case interface{ MessageName() string }:
		return named.MessageName()
	}
	return reflect.TypeOf(m).String()
}

type callbacks []func(error)

func (all callbacks) call(err error) {
	for _, f := range slices.Backward(all) {
		if f != nil {
			f(err)
		}
	}
}

// Send calls send with the metadata that the interceptors give m.
func (c Chain) Send(ctx context.Context, m intercept.Message, send func(Metadata) error) (err error) {
	if len(c) == 0 {
		return send("")
	}
	var done callbacks
	from, origin := originOf(ctx)
	if origin != nil {
		ctx = Overlay{ctx, c.Restore(from.Type, from.ID, *origin)}
	}
	m.Metadata = intercept.Metadata{}
	for _, i := range c {
		if i.Send != nil {
			done = append(done, i.Send(ctx, m))
		}
	}
	defer func() { done.call(err) }()
	if origin != nil {
		return send(origin.with(m.Metadata))
	}
	if encoded := encode(m.Metadata); len(encoded) <= intercept.MaxMetadata {
		return send(encoded)
	}
	return intercept.ErrTooLarge
}

// A handling is the context of one intercepted message.
type handling struct {
	context.Context
	chain    Chain
	message  intercept.Message
	rejected error
	origin   atomic.Pointer[Metadata] // see SendAs
}

// Handle returns the values for a handler's context, and the function to call after it.
func (c Chain) Handle(m intercept.Message, receipt any) (context.Context, func(error)) {
	if r, ok := receipt.(Carrier); ok {
		var encoded Metadata
		encoded, m.Durable = r.Carried()
		m.Metadata = encoded.decode()
	}
	var done callbacks
	ctx := context.Background()
	for _, i := range c {
		if i.Handle == nil {
			continue
		}
		next, f := i.Handle(ctx, m)
		if done = append(done, f); next != nil {
			ctx = next
		}
	}
	h := &handling{Context: context.WithoutCancel(ctx), chain: c, message: m}
	return h, func(err error) { done.call(cmp.Or(err, h.rejected)) }
}

// Reject makes err, which a handler gave as its reply, the outcome of the message. values is the
// result of actor.Ctx.Values.
func Reject(values context.Context, err error) {
	if h, ok := values.(*handling); ok {
		h.rejected = err
	}
}

// Commit runs the commit hooks of a message. It returns nil if the message is not intercepted.
func Commit(values context.Context) func(error) {
	h, ok := values.(*handling)
	if !ok {
		return nil
	}
	var done callbacks
	for _, i := range h.chain {
		if i.Commit != nil {
			done = append(done, i.Commit(h, h.message))
		}
	}
	return done.call
}
