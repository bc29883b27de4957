package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
)

// measure records a request when its status is known, so a stream or a socket counts once, as it opens. p is nil
// after a success. A request without a route is not recorded.
func measure(x *exchange, p *problem) {
	if x.route != nil && !x.began.IsZero() {
		measureIn(x.route.series, x, x.began, p)
		x.began = time.Time{}
	}
}

// measureIn records a request or a socket's call. series may be nil.
func measureIn(series *outcomes.Series, x *exchange, began time.Time, p *problem) {
	if !series.Active() {
		return
	}
	outcome, cause := outcomes.Succeeded, error(nil)
	if p != nil {
		outcome, cause = outcomeOf(p), fmt.Errorf("%d %s: %w", p.Status, http.StatusText(p.Status), cmp.Or[error](p.cause, p))
		if _, isConstant := p.cause.(entity.Error); isConstant || p.declared { //nolint:errorlint // a wrapper may add any text
			cause = fmt.Errorf("%w%s", cause, outcomes.Declared)
		}
	}
	if p != nil && errors.Is(x.r.Context().Err(), context.Canceled) { // the client has gone
		outcome = outcomes.Rejected
	}
	series.Add(outcome, x.id, cause, time.Since(began), 0)
}

func outcomeOf(p *problem) outcomes.Outcome {
	switch {
	case p.Status >= http.StatusInternalServerError:
		return outcomes.Failed
	case p.Status == http.StatusUnauthorized, p.Status == http.StatusForbidden, p.Status == http.StatusTooManyRequests:
		return outcomes.Refused
	case p.cause != nil, p.Code == "invalid", p.Code == "too-large", p.Code == "upgrade-required":
		return outcomes.Refused
	}
	return outcomes.Rejected
}

// nameSpan gives the route to the span of a tracing middleware.
func nameSpan(r *http.Request, p *path) {
	span := trace.SpanFromContext(r.Context())
	if !span.IsRecording() {
		return
	}
	route := mountOf(r, len(p.segments)) + p.text
	span.SetAttributes(attribute.String("http.route", route))
	if s, ok := span.(interface{ SpanKind() trace.SpanKind }); ok && s.SpanKind() == trace.SpanKindServer {
		span.SetName(r.Method + " " + route)
	}
}

// mountOf returns the prefix that was stripped from a path of which some segments are left. It takes that from the
// pattern of the http.ServeMux, because the path itself may have IDs. Without such a pattern, it returns "".
func mountOf(r *http.Request, segments int) string {
	sent, err := url.ParseRequestURI(r.RequestURI)
	if err != nil {
		return ""
	}
	all := segmentsOf(sent)
	stripped := len(all) - segments
	outer := strings.Split(strings.TrimSuffix(r.Pattern, "/"), "/")[1:]
	if stripped <= 0 || stripped > len(outer) {
		return ""
	}
	for i, part := range outer[:stripped] {
		isOneWildcard := strings.HasPrefix(part, "{") && !strings.HasSuffix(part, "...}")
		if part != all[i] && !isOneWildcard { // the pattern is that of an inner router, or a catch-all
			return ""
		}
	}
	return "/" + strings.Join(outer[:stripped], "/")
}
