package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
)

const (
	answerWithin = 10 * time.Second
	maxBody      = 1 << 10
	errBody      = entity.Error(`the body must be {"amount":N} with a positive integer N, and for a transfer "to":"ID"`)
	errEncoding  = entity.Error("the body must be UTF-8, without U+FFFD or unpaired surrogates")
	errLargeBody = entity.Error("the body must not exceed 1 KiB")
)

func routes(client *entity.Client[Account]) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /accounts/{id}/deposit", payment(client, deposit, amountOf))
	mux.Handle("POST /accounts/{id}/withdraw", payment(client, withdraw, amountOf))
	mux.Handle("POST /accounts/{id}/transfer", payment(client, transfer, func(b sent) sent { return b }))
	mux.Handle("GET /accounts/{id}", endpoint(func(ctx context.Context, r *http.Request) (any, error) {
		return summarize(ctx, client, r.PathValue("id"), entity.None{})
	}))
	transactionRoutes(mux, client)
	return http.NewCrossOriginProtection().Handler(http.MaxBytesHandler(mux, maxBody))
}

func amountOf(body sent) int64 { return body.Amount }

func payment[A any](client *entity.Client[Account], op entity.Op[Account, A, int64], argument func(sent) A) endpoint {
	return func(ctx context.Context, r *http.Request) (any, error) {
		body, err := readPayment(r.Body)
		if err != nil {
			return nil, err
		}
		balance, err := op(entity.WithKey(ctx, r.Header.Get("Idempotency-Key")), client, r.PathValue("id"), argument(body))
		return map[string]int64{"balance": balance}, err
	}
}

// readPayment decodes a request body. Package json replaces invalid text by U+FFFD, which would
// name another account than the client meant.
func readPayment(r io.Reader) (body sent, err error) {
	data, err := io.ReadAll(r)
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return body, errLargeBody
	case err == nil && !utf8.Valid(data):
		return body, errEncoding
	case err != nil || json.Unmarshal(bytes.TrimPrefix(data, []byte("\uFEFF")), &body) != nil || body.Amount <= 0:
		return body, errBody
	case strings.ContainsRune(body.To, utf8.RuneError):
		return body, errEncoding
	}
	return body, nil
}

// An endpoint returns the JSON body of a response.
type endpoint func(context.Context, *http.Request) (any, error)

func (e endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), answerWithin)
	defer cancel()
	body, err := e(ctx, r)
	w.Header().Set("Content-Type", "application/json")
	if err != nil {
		body = map[string]string{"error": err.Error()}
		w.WriteHeader(statusOf(err))
	}
	_ = json.NewEncoder(w).Encode(body) // the client may have gone
}

func statusOf(err error) int {
	switch {
	case errors.Is(err, errFunds):
		return http.StatusConflict
	case errors.Is(err, errBody), errors.Is(err, errAfter), errors.Is(err, errAmount), errors.Is(err, errRecipient), errors.Is(err, entity.ErrKeyReused):
		return http.StatusBadRequest
	case errors.Is(err, errEncoding), errors.Is(err, shard.ErrLongID):
		return http.StatusBadRequest
	case errors.Is(err, errLargeBody), errors.Is(err, persist.ErrTooLarge):
		return http.StatusRequestEntityTooLarge
	case errors.Is(err, persist.ErrUnreadable):
		return http.StatusInternalServerError
	case entity.OutcomeOf(err) == entity.NotHandled:
		return http.StatusServiceUnavailable
	}
	return http.StatusGatewayTimeout // the outcome is unknown: retry with the same key
}
