package entity

import (
	"bytes"
	"context"
	"iter"
	"reflect"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/wire"
)

func (m *method) console() console.Method {
	described := console.Method{Name: m.name, View: m.view, DecodeResult: decoder(m.result, m.results), ResultFormat: m.results.Format}
	if _, takesResult := m.args.Format.(*resultCodec); takesResult {
		return described
	}
	described.DecodeArgument = decoder(m.argument, m.args)
	described.Argument = func(fill func(any) error) ([]byte, error) {
		arg := m.argument.New()
		if err := fill(arg); err != nil {
			return nil, err
		}
		return m.args.Append(nil, arg)
	}
	return described
}

func decoder(t erased.Type, c *erased.Codec) func([]byte) (any, error) {
	return func(data []byte) (any, error) {
		v := t.New()
		_, err := c.Decode(data, v)
		return v, err
	}
}

// registerConsole makes the type known to the management API.
func (c *client) registerConsole(to components) {
	t, methods := c.of, map[string]console.Method{}
	for name, m := range t.methods {
		methods[name] = m.console()
	}
	for alias, name := range t.aliases {
		methods[alias] = methods[name]
	}
	repairs, _ := c.repairs.(console.Repairer)
	console.Register(to, t.name, &console.Type{
		Durable: t.durable, Codec: codecName(t.settings.Codec), Methods: methods, Repairer: repairs,
		Call: func(ctx context.Context, id, method string, arg []byte) ([]byte, error) {
			return c.call(ctx, t, id, &Message{Method: method, Arg: arg})
		},
		Watch:   c.watchEncoded,
		Peek:    c.peek,
		Message: func(data []byte) (string, any) { return describeMessage(methods, data) },
	})
}

// peek returns a pointer to an entity's stored state. It is a nil pointer if there is none.
func (c *client) peek(ctx context.Context, id string) (state any, seq int64, err error) {
	state, seq, err = c.journal.Peek(ctx, id)
	if state == nil {
		return reflect.Zero(reflect.PointerTo(c.of.state.Type)).Interface(), seq, err
	}
	return state, seq, err
}

func (c *client) watchEncoded(ctx context.Context, id, view string, arg []byte) iter.Seq2[console.Update, error] {
	message := Message{Method: view, Arg: arg}
	if m := c.of.method(view); m != nil && m.personal {
		message.Caller = extension.CallerOf(ctx)
	}
	return func(yield func(console.Update, error) bool) {
		for c, err := range c.watches.changes(ctx, id, message, 0) {
			if c.Error != nil {
				err = withOutcome(wire.DecodeError(c.Error), Rejected)
			} else {
				err = withOutcome(err, NotHandled) // it ends the watch
			}
			if !yield(console.Update{Seq: c.Seq, Value: c.Value, Deleted: c.deleted()}, err) {
				return
			}
		}
	}
}

func describeMessage(methods map[string]console.Method, data []byte) (method string, arg any) {
	m, _ := protocol.Decode(data, nil) // an undecodable message has no method
	prefix, method := splitMethod(m.Method)
	if prefix == resultPrefix && bytes.HasPrefix(m.Arg, []byte(admission.RunPrefix)) {
		return method, console.AwaitedRun(m.Arg)
	}
	if prefix == requestPrefix {
		r, _, _ := requests.Decode(m.Arg)
		m.Arg = r.Arg
	}
	if decode := methods[method].DecodeArgument; decode != nil {
		if arg, err := decode(m.Arg); err == nil {
			return method, arg
		}
	}
	return m.MessageName(), nil
}
