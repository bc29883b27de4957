package web

import (
	"context"
	"net/http"
	"time"
)

// Timeout is how long an endpoint may take unless its route says otherwise.
const Timeout = 5 * time.Second

// An Endpoint computes the document that answers a request. If it returns an error, the document is
// ignored, so an endpoint may return the text of its success together with the result of its last
// call.
type Endpoint func(*http.Request) (any, error)

// Within returns a handler that gives the endpoint a deadline, and writes its result as JSON.
func (e Endpoint) Within(limit time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), limit)
		defer cancel()
		limited := r.WithContext(ctx)
		doc, err := e(limited)
		r.PostForm = limited.PostForm // The audit text needs the form that the endpoint has read.
		if err != nil {
			WriteError(w, err)
			return
		}
		WriteJSON(w, http.StatusOK, doc)
	}
}

// JSON returns the handler of an endpoint, with the usual [Timeout].
func JSON(e Endpoint) http.HandlerFunc { return e.Within(Timeout) }

// Form is [JSON] for an endpoint that takes a form and has no dry run.
func Form(e Endpoint) http.HandlerFunc { return JSON(WithForm(e)) }
