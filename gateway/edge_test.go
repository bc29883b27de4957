//go:build full || acceptance

package gateway_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

type login struct{ Name, Token string }

func (l login) CallerName() string { return l.Name }

// byToken takes "Authorization: NAME:TOKEN", and admits a request without that header as nobody's.
func byToken(r *http.Request, _ gateway.Call) (login, error) {
	name, token, _ := strings.Cut(r.Header.Get("Authorization"), ":")
	switch name {
	case "stranger":
		return login{name, token}, gateway.ErrUnauthenticated
	case "panic":
		panic(secret)
	case "huge":
		token = strings.Repeat("x", entity.MaxCaller)
	}
	return login{name, token}, nil
}

func nameIn(ctx interface{ Value(any) any }) string {
	l, _ := entity.Caller[login](ctx)
	return l.Name
}

const ann, bob = "Authorization: ann:1", "Authorization: bob:1"

type hook struct {
	Room string `json:"room"`
	Data struct {
		Amount int `json:"amount"`
	} `json:"data"`
}

var (
	rooms = entity.Stored[[]string]("room", entity.Attempts(2))
	say   = entity.Method(rooms, "say", func(said *[]string, c entity.Ctx, text string) (string, error) {
		switch text {
		case "locked":
			return "", errLocked
		case "registered":
			return "", fmt.Errorf("say: %w", errRegistered)
		case "broken":
			return "", errors.New(secret)
		case "busy":
			return "", entity.ErrTemporary
		case "panic":
			panic(secret)
		case "misconfigured":
			return "", entity.ErrNotProvided
		}
		*said = append(*said, nameIn(c)+":"+text)
		return fmt.Sprint(c.ID(), " ", *said), nil
	})
	hooked = entity.Method(rooms, "hooked", func(_ *[]string, c entity.Ctx, h hook) (string, error) {
		return fmt.Sprint(c.ID(), " ", h.Data.Amount), nil
	})
	heard = entity.View(rooms, "heard", func(said *[]string, _ entity.None) (int, error) { return len(*said), nil })
	mine  = entity.CallerView(rooms, "mine", func(said *[]string, l login, _ entity.None) (string, error) {
		return fmt.Sprint(l.Name, len(*said)), nil
	})

	reportSteps atomic.Int64
	report      = workflow.New("report", func(w workflow.Ctx, kind string) (string, error) {
		switch kind {
		case "locked":
			return "", fmt.Errorf("%w: %s", errLocked, secret)
		case "timeout":
			return "", fmt.Errorf("%s: %w", secret, context.DeadlineExceeded)
		case "lookup":
			return "", workflow.ErrNotFound
		case "wrapped":
			return "", fmt.Errorf("parent: %w", workflow.ErrNotFound)
		case "anonymous":
			return "", entity.ErrNoCaller
		case "votes":
			first, err1 := voted.Wait(w, "first", entity.Forever)
			second, err2 := voted.Wait(w, "second", entity.Forever)
			return nameIn(w) + first + second, errors.Join(err1, err2)
		case "slow":
			if err := workflow.Sleep(w, "sleep", 25*time.Second); err != nil {
				return "", err
			}
		}
		return workflow.Step(w, "write", func(ctx context.Context) (string, error) {
			reportSteps.Add(1)
			return w.ID() + " by " + nameIn(ctx), nil
		})
	}, workflow.Deadline(time.Hour))
)

// An edge is a server of an authenticated API.
type edge struct {
	*server
	node    *troupe.Node
	rooms   *entity.Client[[]string]
	reports *workflow.Runs[string, string]
}

func (e *edge) addRoutes(api *gateway.API) {
	gateway.Post(api, "/rooms/{id}", e.rooms, say)
	gateway.Get(api, "/rooms/{id}", e.rooms, heard, gateway.Reauthorize())
	gateway.Get(api, "/rooms/{id}/mine", e.rooms, mine, gateway.Reauthorize())
	gateway.Post(api, "/rooms/{id}/now", e.rooms, say, gateway.IgnoreAsync())
	gateway.Post(api, "/lobby", e.rooms, say, gateway.FixedID("lobby"))
	gateway.Post(api, "/me", e.rooms, say, gateway.IDFrom(func(r *http.Request, _ string) string { return nameIn(r.Context()) }))
	gateway.Get(api, "/me", e.rooms, heard, gateway.IDFrom(func(r *http.Request, _ entity.None) string { return nameIn(r.Context()) }), gateway.Reauthorize())
	gateway.Post(api, "/hook", e.rooms, hooked, gateway.AllowUnknownFields(), gateway.IDFrom(func(_ *http.Request, h hook) string { return h.Room }))
	gateway.Post(api, "/strict-hook/{id}", e.rooms, hooked)

	status := func(run workflow.Run, result string) string { return string(run.Status) + " " + result }
	gateway.Status(api, "/reports/{id}/status", e.reports, status, gateway.Reauthorize())
	gateway.Run(api, "/reports/{id}", e.reports)
	gateway.Run(api, "/reports/{id}/patiently", e.reports, gateway.Wait(2*time.Hour), gateway.IgnoreAsync(), gateway.OnError(errLocked, http.StatusLocked))
	gateway.Cancel(api, "/reports/{id}/cancel", e.reports)
	gateway.SignalOrStart(api, "/reports/{id}/vote", e.reports, voted, func(string) string { return "votes" })
}

// addTenantRoutes needs an API of its own, because its IDs have two wildcards.
func (e *edge) addTenantRoutes(api *gateway.API) {
	gateway.Post(api, "/tenants/{t}/rooms/{id}", e.rooms, say)
	status := func(run workflow.Run, _ string) workflow.Status { return run.Status }
	gateway.Status(api, "/tenants/{t}/reports/{id}", e.reports, status, gateway.Reauthorize())
	gateway.Start(api, "/tenants/{t}/reports/{id}", e.reports)
	gateway.Run(api, "/report", e.reports, gateway.IDFrom(func(r *http.Request, kind string) string { return entity.JoinID(nameIn(r.Context()), kind) }))
}

// onEdge runs a test on two nodes that serve an API with the given authentication.
func onEdge(t *testing.T, authenticate func(*http.Request, gateway.Call) (login, error), test func(first, second *edge)) {
	t.Helper()
	edges := map[*server]*edge{}
	onCluster(t, 2, setup{}, func(t *testing.T, c *troupetest.Cluster[*server]) {
		for i := range c.Size() {
			e := &edge{server: c.App(i), node: c.Node(i)}
			var roomErr, reportErr error
			e.rooms, roomErr = rooms.Join(e.node)
			e.reports, reportErr = report.Join(e.node)
			check(errors.Join(roomErr, reportErr))
			api := gateway.Authenticated(authenticate)
			api.Log = e.Log
			e.addRoutes(api)
			tenants := gateway.Authenticated(authenticate)
			e.addTenantRoutes(tenants)
			e.API, edges[e.server] = api, e
			mux := http.NewServeMux()
			mux.Handle("/v1/", http.StripPrefix("/v1", api))
			e.http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if strings.HasPrefix(r.URL.Path, "/v1/") {
					mux.ServeHTTP(w, r)
				} else if strings.HasPrefix(r.URL.Path, "/tenants/") || r.URL.Path == "/report" {
					tenants.ServeHTTP(w, r)
				} else {
					api.ServeHTTP(w, r)
				}
			})
		}
		test(edges[c.App(0)], edges[c.App(1)])
	})
}

func (e *edge) wantLocation(want string, h http.Header) {
	e.t.Helper()
	if got := h.Get("Location"); got != want {
		e.t.Errorf("got the location %q, want %q", got, want)
	}
}

func TestOnlyAuthenticationSetsTheCaller(t *testing.T) {
	onEdge(t, byToken, func(s, other *edge) {
		s.want(200, `"r [ann:a]"`, "POST /rooms/r", `"a"`, ann)
		s.want(202, `{}`, "POST /rooms/r", `"b"`, bob, "Prefer: respond-async")
		time.Sleep(time.Second)
		other.want(200, `"r [ann:a bob:b :c]"`, "POST /rooms/r", `"c"`, "Caller: ann", "Baggage: caller=ann")
		s.want(401, "unauthenticated", "POST /rooms/r", `"d"`, "Authorization: stranger")
		s.want(500, "internal", "POST /rooms/r", `"d"`, "Authorization: panic")
		s.want(500, "internal", "POST /rooms/r", `"d"`, "Authorization: huge")
		s.want(200, `"bob3"`, "GET /rooms/r/mine", "", bob)
		s.want(401, "unauthenticated", "GET /rooms/r/mine", "")

		anns, bobs := s.stream("/rooms/r/mine", ann), s.stream("/rooms/r/mine", bob)
		defer anns.Close()
		defer bobs.Close()
		anns.await(`"ann3"`)
		bobs.await(`"bob3"`)
		other.want(200, `"r [ann:a bob:b :c ann:e]"`, "POST /rooms/r", `"e"`, ann)
		anns.await(`"ann4"`)
		bobs.await(`"bob4"`)
	})
}

func TestAKeyBelongsToItsCaller(t *testing.T) {
	onEdge(t, byToken, func(s, other *edge) {
		const key = "Idempotency-Key: k"
		s.want(200, `"r [ann:a]"`, "POST /rooms/r", `"a"`, ann, key)
		s.want(200, `"r [ann:a bob:a]"`, "POST /rooms/r", `"a"`, bob, key)
		s.want(200, `"r [ann:a bob:a :a]"`, "POST /rooms/r", `"a"`, key)
		other.want(200, `"r [ann:a]"`, "POST /rooms/r", `"a"`, "Authorization: ann:refreshed", `Idempotency-Key: "k"`)
		other.want(422, "key-reused", "POST /rooms/r", `"b"`, ann, key)

		for _, caller := range []string{ann, ann, bob} {
			s.want(202, `{}`, "POST /reports/v/vote", `"+"`, caller, key)
		}
		s.want(200, `"ann++"`, "POST /reports/v", `"votes"`, bob)
	})
}

func TestAKeyIsTheSameWithAndWithoutQuotes(t *testing.T) {
	onEdge(t, byToken, func(s, other *edge) {
		long := strings.Repeat("k", 255)
		for i, keys := range [][2]string{{`k`, `"k"`}, {`"k"`, `k`}, {`"k"`, `"k"`}, {`"a\"b\\"`, `a"b\`}, {long, `"` + long + `"`}} {
			id, first, second := fmt.Sprint("r", i), "Idempotency-Key: "+keys[0], "Idempotency-Key: "+keys[1]
			s.want(200, `"`+id+` [:a]"`, "POST /rooms/"+id, `"a"`, first)
			other.want(200, `"`+id+` [:a]"`, "POST /rooms/"+id, `"a"`, second)
			other.want(422, "key-reused", "POST /rooms/"+id, `"b"`, second)

			s.want(202, `{}`, "POST /rooms/async"+id, `"a"`, first, "Prefer: respond-async")
			s.want(202, `{}`, "POST /rooms/async"+id, `"a"`, second, "Prefer: respond-async")
			s.want(202, `{}`, "POST /reports/"+id+"/vote", `"+"`, first)
			s.want(202, `{}`, "POST /reports/"+id+"/vote", `"+"`, second)
			s.want(202, `{}`, "POST /reports/"+id+"/vote", `"-"`)
			s.want(200, `"+-"`, "POST /reports/"+id, `"votes"`)
			time.Sleep(time.Second)
			s.want(200, `1`, "GET /rooms/async"+id, "")
		}
		for i := range 20 { // enough keys for the entity to remember them all
			for _, format := range []string{`Idempotency-Key: "%d"`, `Idempotency-Key: %d`, `Idempotency-Key: -%d`, `Idempotency-Key: "-%d"`} {
				s.open("POST /rooms/busy", `"a"`, fmt.Sprintf(format, i)).Body.Close()
			}
		}
		s.want(200, `40`, "GET /rooms/busy", "")

		// A released gateway stores a key as it was sent.
		_, err := say(entity.WithKey(s.t.Context(), `"k"`), s.rooms, "old", "a")
		check(err)
		s.want(200, `"old [:a]"`, "POST /rooms/old", `"a"`, `Idempotency-Key: "k"`)
		if got, err := say(entity.WithKey(s.t.Context(), `"k"`), s.rooms, "r1", "a"); got != "r1 [:a]" {
			s.t.Errorf("a repeat as a released gateway sends it: got %q, %v", got, err)
		}
		for _, key := range []string{``, `""`, long + "k"} {
			s.want(400, "Idempotency-Key", "POST /rooms/none", `"a"`, "Idempotency-Key: "+key)
			s.want(400, "Idempotency-Key", "POST /reports/none", `"a"`, "Idempotency-Key: "+key)
		}
		s.want(200, `0`, "GET /rooms/none", "")
	})
}

func TestARefusedAsynchronousCallIsCountedAndIsNoDeadLetter(t *testing.T) {
	onEdge(t, byToken, func(s, other *edge) {
		const async = "Prefer: respond-async"
		expect := func(refusals uint64, dead int) {
			s.t.Helper()
			time.Sleep(time.Minute)
			letters, err := deliver.DeadLetters(s.t.Context(), s.node, 0, 100)
			check(err)
			counted := observe.Of(s.node).Meter("room").Refusals.Load() + observe.Of(other.node).Meter("room").Refusals.Load()
			if counted != refusals || len(letters) != dead {
				s.t.Errorf("got %d refusals and the dead letters %v, want %d and %d", counted, letters, refusals, dead)
			}
		}
		s.want(202, `{}`, "POST /rooms/r", `"a"`, async, "Idempotency-Key: k")
		s.want(202, `{}`, "POST /rooms/r", `"b"`, async, "Idempotency-Key: k")
		s.want(202, `{}`, "POST /rooms/r", `"locked"`, async, "Idempotency-Key: l")
		s.want(202, `{}`, "POST /rooms/r", `"locked"`, async, ann)
		s.want(202, `{}`, "POST /rooms/r", `"c"`, async)
		expect(3, 0)
		s.want(200, `"r [:a]"`, "POST /rooms/r", `"a"`, "Idempotency-Key: k")
		s.want(422, string(errLocked), "POST /rooms/r", `"locked"`, "Idempotency-Key: l")
		s.want(200, `2`, "GET /rooms/r", "")

		s.want(202, `{}`, "POST /rooms/r", `"registered"`, async, "Idempotency-Key: b")
		s.want(202, `{}`, "POST /rooms/r", `"d"`, async)
		time.Sleep(10 * time.Millisecond)
		s.want(200, `3`, "GET /rooms/r", "")
		s.want(422, "rejected", "POST /rooms/r", `"registered"`, "Idempotency-Key: b")
		expect(4, 0)

		s.want(202, `{}`, "POST /rooms/busy", `"busy"`, async)
		s.want(202, `{}`, "POST /rooms/panic", `"panic"`, async)
		check(say.SendDurable(s.t.Context(), s.rooms, "sent", "broken"))
		s.want(202, `{}`, "POST /rooms/r", `"misconfigured"`, async)
		check(say.SendDurable(s.t.Context(), s.rooms, "r", "locked"))
		s.want(202, `{}`, "POST /rooms/outage", `"broken"`, async)
		expect(4, 6)

		if h := s.want(422, string(errLocked), "POST /rooms/r/now", `"locked"`, async); h.Get("Preference-Applied") != "" {
			s.t.Errorf("a route that ignores the preference has the headers %v", h)
		}
	})
}

func TestDifferentWildcardsGiveDifferentIDs(t *testing.T) {
	var seen atomic.Value
	onEdge(t, func(r *http.Request, call gateway.Call) (login, error) {
		seen.Store(fmt.Sprintf("%q %q %q", r.PathValue("t"), r.PathValue("id"), call.ID))
		return byToken(r, call)
	}, func(s, _ *edge) {
		for path, values := range map[string][2]string{
			"a%2Fb/rooms/c": {"a/b", "c"}, "a/rooms/b%2Fc": {"a", "b/c"}, "a%252Fb/rooms/c": {"a%2Fb", "c"},
			"a%25/rooms/2Fb": {"a%", "2Fb"}, "../rooms/.": {"..", "."}, "a/rooms/b": {"a", "b"}, "%C3%A9/rooms/%2F": {"é", "/"},
		} {
			id := entity.JoinID(values[0], values[1])
			s.want(200, `"`+id+` [:x]"`, "POST /tenants/"+path, `"x"`)
			if want := fmt.Sprintf("%q %q %q", values[0], values[1], id); seen.Load() != want {
				s.t.Errorf("%s: authorization saw %s, want %s", path, seen.Load(), want)
			}
			if parts := entity.SplitID(id); len(parts) != 2 || [2]string(parts) != values {
				s.t.Errorf("SplitID(%q) = %q", id, parts)
			}
		}
		s.want(200, `"a/b/c [:x]"`, "POST /rooms/a%2Fb%2Fc", `"x"`)
		s.want(400, "UTF-8", "POST /tenants/%FF/rooms/a", `"x"`)
		s.want(404, "no-route", "POST /tenants//rooms/a", `"x"`)

		s.want(200, `"lobby [:x]"`, "POST /lobby", `"x"`)
		if want := `"" "" "lobby"`; seen.Load() != want {
			s.t.Errorf("authorization saw %s, want %s", seen.Load(), want)
		}
		s.want(200, `"ann [ann:x]"`, "POST /me", `"x"`, ann)
		s.want(200, `1`, "GET /me", "", ann)
		s.want(200, `0`, "GET /me", "", bob)
		s.want(400, "which ID", "POST /me", `"x"`)
	})
}

func TestWebhookBodyMayHaveUnknownFields(t *testing.T) {
	onEdge(t, byToken, func(s, _ *edge) {
		const body = `{"room":"r","new":[{"a":null}],"data":{"amount":5,"AMOUNT":6,"currency":"EUR"}}`
		s.want(200, `"r 5"`, "POST /hook", body)
		s.want(400, "unknown field", "POST /strict-hook/r", body)
		s.want(400, "amount", "POST /hook", `{"room":"r","data":{"new":1}}`)
		s.want(400, "which ID", "POST /hook", `{"room":"","data":{"amount":5}}`)
	})
}

func TestARouteWaitsForItsRun(t *testing.T) {
	onEdge(t, byToken, func(s, other *edge) {
		before := reportSteps.Load()
		s.want(200, `"a by ann"`, "POST /reports/a", `"fast"`, ann)
		other.want(200, `"a by ann"`, "POST /reports/a", `"fast"`, ann)
		s.want(409, "conflict", "POST /reports/a", `"slow"`, ann)

		s.wantLocation("/v1/reports/b%20c/status", s.want(202, `{}`, "POST /v1/reports/b%20c", `"slow"`, ann))
		s.want(200, `"waiting "`, "GET /v1/reports/b%20c/status", "")
		s.wantLocation("/reports/b%20c/status", s.want(202, `{}`, "POST /reports/b%20c", `"slow"`, ann))
		s.want(200, `"b c by ann"`, "POST /reports/b%20c", `"slow"`, ann)
		s.want(200, `"d by "`, "POST /reports/d/patiently", `"slow"`, "Prefer: respond-async") // longer than the server's timeouts
		if steps := reportSteps.Load() - before; steps != 3 {
			s.t.Errorf("three runs took %d steps", steps)
		}

		began := time.Now()
		s.wantLocation("/reports/%2E%2E/status", s.want(202, `{}`, "POST /reports/..", `"slow"`, "Prefer: respond-async"))
		s.wantLocation("/tenants/a%2Fb/reports/c", s.want(202, `{}`, "POST /tenants/a%2Fb/reports/c", `"slow"`))
		s.wantLocation("/tenants/ann/reports/slow", s.want(202, `{}`, "POST /report", `"slow"`, ann, "Prefer: respond-async"))
		if took := time.Since(began); took > 5*time.Second {
			s.t.Errorf("requests that do not wait took %v", took)
		}
	})
}

func TestARunOutlivesItsRequest(t *testing.T) {
	onEdge(t, byToken, func(s, other *edge) {
		conn := s.dial()
		_, err := io.WriteString(conn, "POST /reports/gone HTTP/1.1\r\nHost: api\r\nContent-Length: 6\r\n\r\n\"slow\"")
		check(err)
		time.Sleep(time.Second)
		check(conn.Close())
		synctest.Wait()
		if n := s.Stats().Requests; n != 0 {
			s.t.Errorf("%d requests are in progress after the client has gone", n)
		}

		began := time.Now()
		time.AfterFunc(time.Second, func() { check(s.http.Shutdown(context.Background())) })
		s.wantLocation("/reports/closing/status", s.want(202, `{}`, "POST /reports/closing/patiently", `"slow"`))
		if took := time.Since(began); took > 2*time.Second {
			s.t.Errorf("the wait ended %v after it began, want at the shutdown", took)
		}
		time.Sleep(time.Minute)
		other.want(200, `"succeeded gone by "`, "GET /reports/gone/status", "")
		other.want(200, `"succeeded closing by "`, "GET /reports/closing/status", "")
	})
}

func TestAWaitingRouteTellsHowItsRunEnded(t *testing.T) {
	tier.Need(t, tier.Full)
	onEdge(t, byToken, func(s, other *edge) {
		s.want(422, "run-failed: "+string(errLocked), "POST /reports/a", `"locked"`)
		s.want(423, "run-failed: "+string(errLocked), "POST /reports/a/patiently", `"locked"`)
		s.want(422, "run-failed: the run has failed", "POST /reports/b", `"timeout"`)
		s.want(422, "run-failed", "POST /reports/c", `"lookup"`)
		s.want(422, "run-failed: the run has failed", "POST /reports/wrapped", `"wrapped"`)
		s.want(401, "run-failed", "POST /reports/anonymous", `"anonymous"`)
		s.want(409, "run-timed-out", "POST /reports/d/patiently", `"votes"`)

		other.want(404, "not-found", "POST /reports/e/cancel", "", "Idempotency-Key: k")
		time.AfterFunc(time.Second, func() { other.want(202, `{}`, "POST /reports/e/cancel", "", "Idempotency-Key: k") })
		s.want(409, "run-cancelled", "POST /reports/e", `"slow"`)
		s.want(202, `{}`, "POST /reports/e/cancel", "", "Idempotency-Key: k")
		s.want(409, "finished", "POST /reports/e/cancel", "")
		s.want(409, "finished", "POST /reports/e/vote", `"+"`)

		time.AfterFunc(time.Second, func() { check(other.reports.Terminate(context.Background(), "f", secret)) })
		s.want(409, "run-terminated", "POST /reports/f", `"slow"`)
		time.AfterFunc(time.Second, func() { check(other.reports.Delete(context.Background(), "g")) })
		s.want(409, "run-terminated", "POST /reports/g", `"slow"`)
		time.Sleep(time.Second)
	})
}

func TestARepeatIsRefusedWhereItWouldApplyAgain(t *testing.T) {
	onNode(t, setup{}, func(s *server) {
		const repeat, key = "Idempotency-Repeat: 1", "Idempotency-Key: k"
		s.want(412, "not-repeatable", "POST /counters/c", "1", repeat, key)
		s.want(200, "0", "GET /counters/c", "")
		s.want(200, "1", "POST /notes/n/write", `{"text":"a"}`, repeat, key)
		s.want(202, "{}", "POST /polls/p", `{"text":"a"}`, repeat, key)
	})
}

func TestOneWildcardLeavesTheValueOfAnOuterRouter(t *testing.T) {
	var outer string
	api := gateway.New(func(r *http.Request, _ gateway.Call) error {
		outer = r.PathValue("id")
		return gateway.ErrUnauthenticated
	})
	gateway.Post(api, "/rooms/{id}", nil, say)
	mux := http.NewServeMux()
	mux.Handle("/{id}/", http.StripPrefix("/acme", api))
	mux.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/acme/rooms/r", nil))
	if outer != "acme" {
		t.Errorf("got %q, want acme", outer)
	}
}

type opaque struct{ name string }

func (o opaque) CallerName() string { return o.name }

type restricted struct {
	Name     string
	ReadOnly bool `json:"-"`
}

func (r restricted) CallerName() string { return r.Name }

func TestAuthenticatedResponsesArePrivate(t *testing.T) {
	onEdge(t, byToken, func(s, _ *edge) {
		events := s.open("GET /rooms/r", "", ann, acceptStream)
		defer events.Body.Close()
		for i, h := range []http.Header{events.Header, s.want(200, "0", "GET /rooms/r", "", ann), s.want(422, "", "POST /rooms/r", `"locked"`, ann)} {
			if got := h.Get("Cache-Control"); got != "private, no-store" {
				s.t.Errorf("response %d has Cache-Control: %s", i, got)
			}
		}
	})
}

func TestMistakesInNewKindsOfRoutesPanic(t *testing.T) {
	box := entity.NewStrictSandbox()
	defer box.Close()
	reports, err := report.In(box)
	check(err)
	fromText := gateway.IDFrom(func(_ *http.Request, text string) string { return text })
	for want, add := range map[string]func(*gateway.API){
		"needs a wildcard":       func(a *gateway.API) { gateway.Post(a, "/lobby", nil, say) },
		"a word or a wildcard":   func(a *gateway.API) { gateway.Post(a, "/a{id}", nil, say) },
		"overlaps /openapi.json": func(a *gateway.API) { gateway.Post(a, "/openapi.json", nil, say, gateway.FixedID("a")) },
		"overlaps /rooms/{id}":   func(a *gateway.API) { gateway.Post(a, "/rooms/top", nil, say, gateway.FixedID("a")) },
		`{y}": it overlaps`:      func(a *gateway.API) { gateway.Post(a, "/{x}/{y}", nil, say) },
		"FixedID needs":          func(a *gateway.API) { gateway.Post(a, "/a", nil, say, fromText, gateway.FixedID("a")) },
		"takes gateway_test":     func(a *gateway.API) { gateway.Post(a, "/a", nil, hooked, fromText) },
		"is for Run":             func(a *gateway.API) { gateway.Post(a, "/a/{id}", nil, say, gateway.Wait(time.Second)) },
		"add a Status route":     func(a *gateway.API) { gateway.Run(a, "/a/{id}", reports) },
		"function for the input": func(a *gateway.API) { gateway.SignalOrStart(a, "/a/{id}", reports, voted, nil) },
		"in another order": func(a *gateway.API) {
			gateway.Start(a, "/t/{tenant}/r/{report}", reports)
			gateway.Cancel(a, "/r/{report}/t/{tenant}", reports)
		},
		"restricted.ReadOnly": func(*gateway.API) {
			gateway.Authenticated(func(*http.Request, gateway.Call) (restricted, error) { return restricted{}, nil })
		},
		"opaque": func(*gateway.API) {
			gateway.Authenticated(func(*http.Request, gateway.Call) (opaque, error) { return opaque{"a"}, nil })
		},
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("got the panic %s, want %s", got, want)
				}
			}()
			api := gateway.New(gateway.AllowAll)
			gateway.Post(api, "/rooms/{id}", nil, say)
			add(api)
		}()
	}
}

func TestAuthenticationMayReadTheBodyAndSetTheKey(t *testing.T) {
	onEdge(t, func(r *http.Request, _ gateway.Call) (login, error) {
		body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, 1<<10))
		r.Body = io.NopCloser(strings.NewReader(string(body)))
		r.Header.Set("Idempotency-Key", r.Header.Get("Webhook-Id"))
		return login{Name: fmt.Sprint(len(body))}, err
	}, func(s, other *edge) {
		s.want(200, `"r [3:a]"`, "POST /rooms/r", `"a"`, "Webhook-Id: 1")
		other.want(200, `"r [3:a]"`, "POST /rooms/r", `"a"`, "Webhook-Id: 1")
		s.want(413, "too-large", "POST /rooms/r", `"a"`+strings.Repeat(" ", 1<<10), "Webhook-Id: 2")
	})
}
