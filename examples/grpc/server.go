package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"connectrpc.com/connect"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/examples/grpc/walletpb"
)

// messageTimeout is how long a client stream may pause between two messages.
const messageTimeout = time.Minute

// A server implements the service. The context of each request carries the node.
type server struct {
	running context.Context // ends when the shutdown begins
}

// walletOf returns the ID of the caller's own wallet. The interceptor admits no request without a caller.
func walletOf(ctx context.Context) string {
	user, _ := entity.Caller[User](ctx)
	return user.Name
}

func (server) Pay(ctx context.Context, p *walletpb.Payment) (*walletpb.Balance, error) {
	cents, err := Pay(ctx, Wallets, walletOf(ctx), Payment{p.GetCents()})
	return &walletpb.Balance{Cents: cents}, err
}

func (server) Import(ctx context.Context, stream *connect.ClientStream[walletpb.Payment]) (*walletpb.Balance, error) {
	for i := 0; ; i++ {
		// The node gives a request 10 s to send its whole body, so a longer stream must move that deadline.
		if err := controllerOf(ctx).SetReadDeadline(time.Now().Add(messageTimeout)); err != nil {
			return nil, err
		}
		if !stream.Receive() {
			break
		}
		key := fmt.Sprint(stream.RequestHeader().Get(keyHeader), "/", i) // each message is a call with its own key
		if _, err := Pay(entity.WithKey(ctx, key), Wallets, walletOf(ctx), Payment{stream.Msg().GetCents()}); err != nil {
			return nil, err
		}
	}
	if err := stream.Err(); err != nil {
		return nil, err
	}
	cents, err := Balance(ctx, Wallets, walletOf(ctx), entity.None{})
	return &walletpb.Balance{Cents: cents}, err
}

func (s server) Watch(ctx context.Context, _ *walletpb.WatchRequest, stream *connect.ServerStream[walletpb.Balance]) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.running, cancel)() // or the shutdown would wait for this stream
	for update, err := range Balance.Watch(ctx, Wallets, walletOf(ctx), entity.None{}, 0) {
		if err == nil {
			err = stream.Send(&walletpb.Balance{Cents: update.Value})
		}
		if s.running.Err() != nil {
			return connect.NewError(connect.CodeUnavailable, errors.New("the node is shutting down; watch again"))
		} else if err != nil {
			return err
		}
	}
	return nil
}

type controllerKey struct{}

// withController lets a handler reach the deadlines of its request, which connect-go does not expose.
func withController(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), controllerKey{}, http.NewResponseController(w))))
	})
}

func controllerOf(ctx context.Context) *http.ResponseController {
	return ctx.Value(controllerKey{}).(*http.ResponseController)
}
