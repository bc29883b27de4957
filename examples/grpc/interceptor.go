package main

import (
	"context"
	"errors"
	"log/slog"
	"net/http"

	"connectrpc.com/connect"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/examples/grpc/walletpb"
)

const (
	keyHeader = "Idempotency-Key"
	maxKey    = 255
)

// sessions stands for your own check of credentials.
var sessions = map[string]User{"Bearer ann-token": {"ann"}, "Bearer bob-token": {"bob"}}

// admit gives a request's context its caller and its idempotency key.
func admit(ctx context.Context, procedure string, header http.Header) (context.Context, error) {
	user, ok := sessions[header.Get("Authorization")]
	if !ok {
		return nil, connect.NewError(connect.CodeUnauthenticated, errors.New("the credentials are missing or invalid"))
	}
	key := header.Get(keyHeader)
	if len(key) > maxKey || key == "" && procedure != walletpb.WalletServiceWatchProcedure {
		return nil, connect.NewError(connect.CodeInvalidArgument, errors.New("send the header idempotency-key, with 1 to 255 bytes"))
	}
	return entity.WithCaller(entity.WithKey(ctx, key), user)
}

// statusOf tells the client whether a call has taken effect. It hides the text of unexpected errors.
func (i interceptor) statusOf(ctx context.Context, err error) error {
	if _, hasCode := errors.AsType[*connect.Error](err); hasCode || err == nil {
		return err
	}
	outcome := entity.OutcomeOf(err)
	if rejection, declared := errors.AsType[entity.Error](err); declared && outcome == entity.Rejected {
		return connect.NewError(connect.CodeFailedPrecondition, rejection)
	}
	if !errors.Is(ctx.Err(), context.Canceled) {
		i.log.WarnContext(ctx, "a call has failed", "error", err)
	}
	switch outcome {
	case entity.Rejected:
		return connect.NewError(connect.CodeFailedPrecondition, errors.New("the call was rejected"))
	case entity.NotHandled:
		return connect.NewError(connect.CodeUnavailable, errors.New("the call had no effect; repeat it with the same key"))
	default:
		return connect.NewError(connect.CodeUnknown, errors.New("the call may have taken effect; repeat it with the same key"))
	}
}

// An interceptor applies admit and statusOf to every procedure.
type interceptor struct{ log *slog.Logger }

func (i interceptor) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, request connect.AnyRequest) (connect.AnyResponse, error) {
		ctx, err := admit(ctx, request.Spec().Procedure, request.Header())
		if err != nil {
			return nil, err
		}
		response, err := next(ctx, request)
		return response, i.statusOf(ctx, err)
	}
}

func (i interceptor) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, conn connect.StreamingHandlerConn) error {
		ctx, err := admit(ctx, conn.Spec().Procedure, conn.RequestHeader())
		if err != nil {
			return err
		}
		return i.statusOf(ctx, next(ctx, conn))
	}
}

func (interceptor) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}
