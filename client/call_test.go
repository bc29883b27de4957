package client_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/workflow"
)

const notHandled = `{"status":503,"code":"not-handled"}`

var (
	one = change{Cents: 1}
	// afterEffect are the faults that hide a request's effect from its client.
	afterEffect = []fault{loseResponse, cutResponse, withholdResponse, replaceResponse(502), replaceResponse(503), replaceResponse(504)}
)

// post adds a cent, and returns the error.
func (s *site) post(ctx context.Context, path string, options ...client.CallOption) error {
	_, err := client.Post[account](ctx, s.c, path, one, options...)
	return err
}

func TestEachVerbAndAnyID(t *testing.T) {
	onSite(t, 1, func(s *site) {
		for _, id := range []string{"a", "a/b", "..", ".", "a b?c#d%2F", "Zoë"} {
			path := client.Path("accounts", id)
			for i, write := range []func(context.Context, *client.Client, string, any, ...client.CallOption) (account, error){
				client.Post[account], client.Put[account], client.Patch[account],
			} {
				if got, err := write(s.ctx, s.c, path, one); got != (account{id, i + 1}) || err != nil {
					s.t.Errorf("%q: got %v, %v", id, got, err)
				}
			}
			_, err := client.Delete[struct{}](s.ctx, s.c, path, nil)
			s.must(err)
			s.must(client.Send(s.ctx, s.c, path, change{Cents: 7, Takes: time.Second}))
			time.Sleep(time.Minute / 2)
			s.wantCents(path, 7)
		}
	})
}

func TestACallTakesEffectOnce(t *testing.T) {
	onSite(t, 1, func(s *site) {
		for i, f := range append([]fault{loseRequest}, afterEffect...) {
			s.inject(f, answer(503, notHandled), f)
			if got, err := client.Post[account](s.within(time.Hour), s.c, "/accounts/a", one); got.Cents != i+1 || err != nil {
				s.t.Errorf("fault %d: got %v, %v", i, got, err)
			}
			s.wantRequests(4)
			s.inject(f)
			s.wantError(s.post(s.ctx, "/accounts/b", client.Once()), client.ErrOutcomeUnknown)
			s.wantRequests(1)
			s.inject(f)
			s.must(client.Send(s.ctx, s.c, "/accounts/c", one))
		}
		time.Sleep(time.Minute)
		s.wantCents("/accounts/c", len(afterEffect)+1)

		if got, err := client.Post[account](s.ctx, s.c, "/accounts/slow", change{1, 25 * time.Second}); got.Cents != 1 || err != nil {
			s.t.Errorf("a method that outlasts the gateway's timeout: got %v, %v", got, err)
		}
	})
}

// The connection is reused each time, which is when package http repeats a keyed request by itself.
func TestARouteThatIgnoresKeysIsNotRepeated(t *testing.T) {
	onSite(t, 1, func(s *site) {
		for i, f := range afterEffect {
			s.wantCents("/tallies/a", i)
			s.inject(f)
			s.wantError(s.post(s.ctx, "/tallies/a"), client.ErrOutcomeUnknown)
		}
		s.inject(answer(503, notHandled), answer(429, ""))
		s.must(s.post(s.ctx, "/tallies/a"))
		s.wantCents("/tallies/a", len(afterEffect)+1)
	})
}

func TestCallsOutliveKillsAndRestarts(t *testing.T) {
	tier.Need(t, tier.Full)
	onSite(t, 3, func(s *site) {
		const writers, each = 8, 20
		var calls sync.WaitGroup
		for w := range writers {
			calls.Go(func() {
				for i := range each {
					got, err := client.Post[account](s.within(time.Hour), s.c, fmt.Sprint("/accounts/", w), change{1, time.Second})
					if got.Cents != i+1 || err != nil {
						s.t.Errorf("call %d: got %v, %v", i, got, err)
					}
				}
			})
		}
		for i := range 2 {
			time.Sleep(2500 * time.Millisecond)
			s.kill(i)
			s.must(s.cluster.Restart(i))
		}
		calls.Wait()
	})
}

func TestTheErrorTellsTheOutcome(t *testing.T) {
	onSite(t, 1, func(s *site) {
		outage := slices.Repeat([]fault{answer(503, notHandled)}, 100)
		s.inject(outage...)
		began := time.Now()
		s.wantError(s.post(s.ctx, "/accounts/a"), client.ErrNotHandled, context.DeadlineExceeded)
		if took := time.Since(began); took != time.Minute {
			s.t.Errorf("a call without a deadline took %v", took)
		}

		s.inject(append([]fault{loseResponse}, outage...)...) // a later 503 settles nothing
		err := s.post(s.within(time.Second), "/accounts/a")
		s.wantError(err, client.ErrOutcomeUnknown, context.DeadlineExceeded)
		s.inject()
		unknown, _ := errors.AsType[*client.Error](err)
		s.must(s.post(s.ctx, "/accounts/a", client.Key(unknown.Key)))
		s.wantCents("/accounts/a", 1)

		s.inject(loseResponse, answer(401, "")) // nor does an expired token
		s.wantError(s.post(s.ctx, "/accounts/a"), client.ErrOutcomeUnknown, client.ErrUnauthenticated)

		s.inject(loseResponse) // a remembered rejection does
		_, err = client.Post[account](s.ctx, s.c, "/accounts/a", change{Cents: -9})
		s.wantError(err, client.ErrRejected, errOverdrawn)

		s.inject(withholdResponse)
		ctx, cancel := context.WithCancel(s.ctx)
		time.AfterFunc(time.Second, cancel)
		s.wantError(s.post(ctx, "/accounts/a"), client.ErrOutcomeUnknown, context.Canceled)
		s.inject()
		s.wantError(s.post(ctx, "/accounts/a"), client.ErrNotHandled, context.Canceled)
		s.wantRequests(0)

		for _, f := range []fault{answer(500, `{"status":500,"code":"internal"}`), answer(200, "<html>"), answer(202, "{}")} {
			s.inject(f)
			s.wantError(s.post(s.ctx, "/accounts/a"), client.ErrOutcomeUnknown)
		}
		s.inject(answer(302, "", "Location", "/v1/accounts/a"))
		s.wantError(s.post(s.ctx, "/accounts/a"))

		s.inject(slices.Repeat([]fault{loseRequest}, 100)...)
		_, err = client.Get[account](s.within(time.Second), s.c, "/accounts/a")
		s.wantError(err, client.ErrNotHandled, context.DeadlineExceeded)

		s.kill(0)
		s.wantError(s.post(s.within(time.Second), "/accounts/a"), client.ErrNotHandled, context.DeadlineExceeded)
	})
}

func TestRetryAfterIsHonoured(t *testing.T) {
	onSite(t, 1, func(s *site) {
		s.must(s.post(s.ctx, "/accounts/a"))
		for _, f := range []fault{
			answer(503, notHandled, "Retry-After", "7"),
			answer(429, "", "Retry-After", "7"),
			answer(503, "", "Date", "Mon, 01 Jan 2035 00:00:00 GMT", "Retry-After", "Mon, 01 Jan 2035 00:00:07 GMT"),
		} {
			var retried []error
			s.c = s.client(client.OnRetry(func(err error) { retried = append(retried, err) }))
			s.inject(f)
			began := time.Now()
			s.must(s.post(s.ctx, "/accounts/a"))
			if took := time.Since(began); took < 7*time.Second || took > 8*time.Second || len(retried) != 1 {
				s.t.Errorf("the call took %v, after %v; want 7 s and one retry", took, retried)
			}
		}
		s.cluster.Kill(0)                                                     // an hour passes faster without it
		s.inject(loseRequest, answer(503, notHandled, "Retry-After", "3600")) // the service may forget the key by then
		s.wantError(s.post(s.within(48*time.Hour), "/accounts/a"), client.ErrOutcomeUnknown)
		s.wantRequests(2)
	})
}

func TestErrorsAreRecognized(t *testing.T) {
	onSite(t, 1, func(s *site) {
		_, err := client.Put[account](s.ctx, s.c, "/accounts/a", change{Cents: -1}) // with the status 429
		s.wantError(err, client.ErrRejected, errOverdrawn, errors.New("overdrawn"))
		s.wantRequests(1)
		s.wantError(client.Send(s.ctx, s.c, "/accounts/a", change{Takes: -1}), client.ErrRejected, errFrozen, errDeclined)
		s.must(s.post(s.ctx, "/accounts/a", client.Key("k")))
		_, err = client.Post[account](s.ctx, s.c, "/accounts/a", change{Cents: 2}, client.Key("k"))
		s.wantError(err, client.ErrKeyReused, entity.ErrKeyReused)
		s.wantError(client.Send(s.ctx, s.c, "/accounts/a", "text"), client.ErrInvalid)
		s.wantError(s.post(s.ctx, "/accounts/bob"), client.ErrForbidden)
		s.wantError(s.post(s.ctx, "/nothing/a"))
		s.wantError(client.Send(s.ctx, s.client(client.Bearer("eve")), "/accounts/a", one), client.ErrUnauthenticated, gateway.ErrUnauthenticated)

		s.wantError(client.Send(s.ctx, s.c, "/loans/a/approve", true), client.ErrNotFound, workflow.ErrNotFound, entity.ErrNotFound)
		s.must(client.Send(s.ctx, s.c, "/loans/a/start", 5))
		s.wantError(client.Send(s.ctx, s.c, "/loans/a/start", 6), client.ErrOtherInput, workflow.ErrOtherInput)
		s.inject(loseResponse, answer(503, notHandled, "Retry-After", "5")) // the run ends meanwhile
		s.must(client.Send(s.ctx, s.c, "/loans/a/approve", true))
		s.wantError(client.Send(s.ctx, s.c, "/loans/a/approve", true), client.ErrFinished, workflow.ErrFinished)

		s.must(client.Send(s.ctx, s.c, "/loans/b/start", 5))
		s.inject(loseResponse, answer(503, notHandled, "Retry-After", "5"))
		s.must(client.Send(s.ctx, s.c, "/loans/b/cancel", nil))

		for code, want := range map[string]error{"full": workflow.ErrFull, "run-timed-out": workflow.ErrDeadline} {
			s.inject(answer(409, `{"status":409,"code":"`+code+`"}`))
			s.wantError(s.post(s.ctx, "/accounts/a"), want)
		}
	})
}

func TestAMistakeEndsTheCallAtOnce(t *testing.T) {
	onSite(t, 1, func(s *site) {
		began, noToken := time.Now(), errors.New("no token")
		s.wantError(client.Send(s.ctx, client.New("api:8080"), "/accounts/a", one))
		s.wantError(client.Send(s.ctx, s.client(client.Bearer("ann\n")), "/accounts/a", one))
		s.wantError(client.Send(s.ctx, s.client(client.Prepare(func(*http.Request) error { return noToken })), "/accounts/a", one), noToken)
		s.wantError(client.Send(s.ctx, s.c, "/accounts/a", make(chan int)))
		s.wantError(s.post(s.ctx, "accounts/a"))
		s.wantError(s.post(s.ctx, "/accounts/100%"))
		s.wantError(s.post(s.ctx, "/accounts/a", client.Key("")))
		s.wantRequests(0)
		if took := time.Since(began); took != 0 {
			s.t.Errorf("the calls took %v", took)
		}
	})
}

func TestAnUntrustedCertificateIsNotRetried(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	defer server.Close()
	c := client.New(server.URL, client.OnRetry(func(err error) { t.Fatalf("retried after %v", err) }))
	if err := client.Send(t.Context(), c, "/accounts/a", nil); err == nil || !strings.Contains(err.Error(), "x509") || errors.Is(err, client.ErrOutcomeUnknown) {
		t.Errorf("got %v", err)
	}
}

func TestRunWaitsThroughTimeoutsAndARestart(t *testing.T) {
	onSite(t, 1, func(s *site) {
		var waiting sync.WaitGroup
		s.inject(loseResponse)
		waiting.Go(func() {
			if got, err := client.Run[int](s.ctx, s.c, "/loans/a", 500); got != 500 || err != nil {
				s.t.Errorf("got %d, %v", got, err)
			}
		})
		time.Sleep(time.Minute)
		s.kill(0)
		time.Sleep(time.Hour)
		s.must(s.cluster.Restart(0))
		time.Sleep(time.Minute)
		s.must(client.Send(s.ctx, s.c, "/loans/a/approve", true))
		waiting.Wait()
	})
}

func TestRunTellsHowItsRunEnded(t *testing.T) {
	onSite(t, 1, func(s *site) {
		for _, tt := range []struct {
			id   string
			end  func() error
			want []error
		}{
			{"a", func() error { return client.Send(s.ctx, s.c, "/loans/a/approve", false) }, []error{client.ErrRunFailed, errDeclined}},
			{"b", func() error { return client.Send(s.ctx, s.c, "/loans/b/cancel", nil) }, []error{client.ErrCancelled, workflow.ErrCancelled}},
			{"c", func() error { return s.cluster.App(0).loans.Terminate(s.ctx, "c", "test") }, []error{client.ErrTerminated, workflow.ErrTerminated}},
		} {
			path := client.Path("loans", tt.id)
			_, err := client.Run[int](s.within(25*time.Second), s.c, path, 1)
			s.wantError(err, client.ErrOutcomeUnknown, context.DeadlineExceeded)
			s.must(tt.end())
			s.inject(loseResponse)
			_, err = client.Run[int](s.ctx, s.c, path, 1)
			s.wantError(err, tt.want...)
		}
		// A 202 never passes for a result.
		_, err := client.Run[int](s.ctx, s.c, "/loans/d/start", 1)
		s.wantError(err, client.ErrOutcomeUnknown)
		_, err = client.Post[struct{}](s.ctx, s.c, "/loans/d", 1)
		s.wantError(err, client.ErrOutcomeUnknown)
		_, err = client.Post[struct{}](s.ctx, s.c, "/loans/d/start", 1)
		s.must(err)
		s.must(client.Send(s.within(time.Second), s.c, "/loans/e", 1))
	})
}
