package sockets

import (
	"context"
	"errors"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/query"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// NewBinding returns what a gateway's socket needs of a type. It has no operations yet.
func NewBinding(to *send.Client) *live.Binding {
	t := to.Type
	return &live.Binding{
		Type: t.Name, Durable: t.Durable, Admits: t.Admit != nil, Sync: to.Hub.Sync,
		Connect: func(ctx context.Context, id string, o live.Options) (*live.Conn, error) {
			return connect(ctx, to, t, id, o)
		},
	}
}

// BindPush returns the operation by which a socket subscribes to a push.
func BindPush(p *spec.Push) live.Operation {
	return live.Operation{Name: p.Name, Result: p.Value.Type, Decode: p.Decode}
}

// BindMethod returns the operation by which a socket calls a method, or watches a view. Its
// arguments and results are pointers.
func BindMethod(m *spec.Method, to *send.Client) live.Operation {
	o := live.Operation{Name: m.Name, Argument: m.Argument.Type, Result: m.Result.Type, Personal: m.Personal, Creates: m.Creates}
	o.Call = func(ctx context.Context, from *live.Conn, id string, arg any) (any, error) {
		data, err := m.Args.Append(nil, arg)
		if err != nil {
			return nil, callerr.WithOutcome(err, callerr.NotHandled)
		}
		call := message.Message{Method: m.Name, Arg: data, Empties: m.Args.Empties(arg)}
		if from == nil {
			data, err = to.WithMaxAge(0).CallMessage(ctx, m.Type, id, &call)
		} else {
			data, err = callFrom(ctx, from, to, id, call)
		}
		if err != nil {
			return nil, err
		}
		result := m.Result.New()
		return result, callerr.WithOutcome(spec.Decode(m.Results, data, result), callerr.Unknown)
	}
	if !m.View {
		return o
	}
	o.Watch = func(ctx context.Context, id string, yield func(live.Update, error) bool) {
		arg, err := m.Args.Append(nil, m.Argument.New())
		view := spec.Bound{Method: m, Message: message.Message{Method: m.Name, Arg: arg}, Err: err}
		query.Watch(ctx, to, &view, id, 0, yield)
	}
	return o
}

// callFrom makes a socket's call. The entity runs it only while it lists the socket. After a crash,
// the hub needs some time to have it listed again, so the call is repeated until then.
func callFrom(ctx context.Context, from *live.Conn, to *send.Client, id string, m message.Message) ([]byte, error) {
	m.Socket = from.Key()
	if to.Type.Admit != nil {
		m.Method = message.AdmittedPrefix + m.Method
	}
	for failures := 0; ctx.Err() == nil && !from.Ended(); failures++ {
		data, err := to.CallMessage(ctx, to.Type, id, new(m))
		if !errors.Is(err, callerr.ErrUnlisted) {
			return data, err
		}
		work.Backoff(ctx, failures)
	}
	return nil, callerr.WithOutcome(callerr.ErrUnlisted, callerr.NotHandled)
}
