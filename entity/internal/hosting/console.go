package hosting

import (
	"bytes"
	"context"
	"iter"

	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/query"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
)

// registerConsole makes a type known to the management API, which has no Go types of the
// application.
func registerConsole(c *send.Client, all work.Components) {
	t, methods := c.Type, map[string]console.Method{}
	for name, m := range t.Methods {
		methods[name] = describeMethod(m)
	}
	for alias, name := range t.Aliases {
		methods[alias] = methods[name]
	}
	console.Register(all, t.Name, &console.Type{
		Durable: t.Durable, Codec: spec.CodecName(t.Settings.Codec), Methods: methods, Repairer: c.Repairer,
		Call: func(ctx context.Context, id, method string, arg []byte) ([]byte, error) {
			return c.CallMessage(ctx, t, id, &message.Message{Method: method, Arg: arg})
		},
		Watch: func(ctx context.Context, id, view string, arg []byte) iter.Seq2[console.Update, error] {
			return query.WatchEncoded(ctx, c, id, view, arg)
		},
		Peek:    func(ctx context.Context, id string) (any, int64, error) { return query.Peek(ctx, c, id) },
		Message: func(data []byte) (string, any) { return describeMessage(methods, data) },
	})
}

// describeMethod gives a method that takes a task's result no argument, so that an operator cannot
// call it.
func describeMethod(m *spec.Method) console.Method {
	described := console.Method{Name: m.Name, View: m.View, DecodeResult: spec.Decoder(m.Result, m.Results), ResultFormat: m.Results.Format}
	if m.TakesResult() {
		return described
	}
	described.DecodeArgument = spec.Decoder(m.Argument, m.Args)
	described.Argument = func(fill func(any) error) ([]byte, error) {
		arg := m.Argument.New()
		if err := fill(arg); err != nil {
			return nil, err
		}
		return m.Args.Append(nil, arg)
	}
	return described
}

// describeMessage returns the method of a stored message, and its argument if that can be decoded.
func describeMessage(methods map[string]console.Method, data []byte) (method string, arg any) {
	m, _ := message.Protocol.Decode(data, nil) // an undecodable message has no method
	prefix, method := message.SplitMethod(m.Method)
	if prefix == message.ResultPrefix && bytes.HasPrefix(m.Arg, []byte(admission.RunPrefix)) {
		return method, console.AwaitedRun(m.Arg)
	}
	if prefix == message.RequestPrefix {
		r, _, _ := message.Requests.Decode(m.Arg)
		m.Arg = r.Arg
	}
	if decode := methods[method].DecodeArgument; decode != nil {
		if arg, err := decode(m.Arg); err == nil {
			return method, arg
		}
	}
	return m.MessageName(), nil
}
