package gateway

import (
	"context"
	"net/http"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// maxKey is the size limit of an idempotency key without its quotes, in bytes.
const maxKey = 255

// withKey adds the request's idempotency key to ctx.
func (x *exchange) withKey(ctx context.Context) (context.Context, error) {
	if x.r.Header["Idempotency-Repeat"] != nil && !x.route.repeatable {
		return nil, notRepeatable()
	}
	keys := x.r.Header["Idempotency-Key"]
	if len(keys) == 0 {
		return ctx, nil
	}
	plain := extension.Unquote(keys[0])
	if len(keys) > 1 || plain == "" || len(plain) > maxKey {
		return nil, invalid("send one Idempotency-Key of at most %d bytes that is not empty", maxKey)
	}
	if plain != keys[0] {
		ctx = fromHTTP(ctx)
	}
	return entity.WithKey(ctx, keys[0]), nil
}

// fromHTTP has a call's key count without its quotes, and a refusal of a stored call make no dead letter.
func fromHTTP(ctx context.Context) context.Context {
	return context.WithValue(ctx, extension.HTTPKey{}, true)
}

func notRepeatable() *problem {
	return &problem{Status: http.StatusPreconditionFailed, Code: "not-repeatable", Detail: "this route cannot recognize a repeat, so it would apply it again"}
}
