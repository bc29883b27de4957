package gateway_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/troupetest"
)

const hello = `{"text":"hello"}`

func TestAnIDReachesExactlyItsEntity(t *testing.T) {
	onNode(t, setup{}, func(s *server) {
		escaped := map[string]string{"%2E": ".", "%2e%2E": "..", "é%2Fwrite": "é/write", `"%2Fwrite`: `"/write`}
		for _, id := range []string{"a/b", "/", "//", "a/write", "../x", "a?b=c", "a#b", "100%", "%2F", "...", "write", "show", "openapi.json", "a b+c", "é", "\x00\n", "A", "a"} {
			escaped[url.PathEscape(id)] = id
		}
		for segment, id := range escaped {
			prefixes := []string{"", "/v1"}
			if segment != url.PathEscape(id) && !strings.HasPrefix(segment, "%") {
				prefixes = []string{"", ""} // an outer ServeMux would decode these itself
			}
			s.want(200, "1", "POST "+prefixes[0]+"/notes/"+segment+"/write", hello)
			s.want(200, "2", "POST "+prefixes[1]+"/notes/"+segment+"/write", hello)
			want, _ := json.Marshal(note{id, []string{"hello", "hello"}})
			s.want(200, string(want), "GET "+prefixes[1]+"/notes/"+segment, "")
			if got, err := read(s.t.Context(), s.notes, id, entity.None{}); got.ID != id || err != nil {
				t.Errorf("%q: %v, %v", id, got, err)
			}
		}
		s.want(200, "3", "POST /notes/../write", hello)
		s.want(404, "no-route", "POST /notes//write", hello)
		s.want(404, "no-route", "GET /notes/a/", "")
		s.want(400, "not UTF-8", "GET /notes/%FF", "")
		s.want(400, "too long", "GET /notes/"+strings.Repeat("x", 300<<10), "")
		s.want(400, "too long", "POST /polls/"+strings.Repeat("x", 3<<10), hello)
		if allow := s.want(405, "no-route", "POST /notes/a", hello).Get("Allow"); allow != "DELETE, GET, PATCH, PUT, HEAD" {
			t.Errorf("Allow: %s", allow)
		}
		s.want(200, "", "HEAD /notes/a", "", acceptStream)
	})
}

func TestAClientCanTellTheOutcomes(t *testing.T) {
	onCluster(t, 1, setup{}, func(t *testing.T, c *troupetest.Cluster[*server]) {
		s := c.App(0)
		say := func(text string) string { return `{"text":"` + text + `"}` }
		s.want(422, "rejected: the note is locked", "POST /notes/a/write", say("locked"))
		s.want(423, "rejected: the note is locked", "PUT /notes/a", say("locked"))
		s.want(422, "rejected: the text is empty", "PATCH /notes/a", say(""))
		s.want(422, "has logged the cause", "POST /notes/a/write", say("plain"))
		if !strings.Contains(s.log.String(), secret) {
			t.Errorf("the log lacks the cause: %s", &s.log)
		}
		s.want(504, "outcome-unknown", "PUT /notes/a", say("temporary"))
		s.want(504, "outcome-unknown", "POST /notes/a/write", say("panic"))
		s.want(500, "internal", "POST /unjoined/a", hello)
		s.want(500, "cannot be encoded", "GET /notes/a/ratio", "")
		s.want(200, "1", "POST /notes/b/write", hello)
		s.want(500, "internal", "GET /notes/b/show?from=7", "")

		s.want(504, "outcome-unknown", "POST /notes/c/write", say("too slow"), "Idempotency-Key: k")
		time.Sleep(time.Minute)
		s.want(200, "1", "POST /notes/c/write", say("too slow"), "Idempotency-Key: k")

		check(c.Leave(0))
		for _, request := range []string{"POST /notes/a/write", "POST /polls/a", "GET /notes/a", "GET /polls/a"} {
			if s.want(503, "not-handled", request, hello).Get("Retry-After") != "1" {
				t.Errorf("%s: no Retry-After", request)
			}
		}
		s.stream("/notes/a").want("EOF")
	})
}

func TestKeysAndAsynchronousCalls(t *testing.T) {
	onNode(t, setup{}, func(s *server) {
		const async = "Prefer: wait=1, Respond-Async"
		for range 2 {
			s.want(200, "1", "POST /notes/a/write", hello, "Idempotency-Key: 1")
		}
		s.want(200, "1", "POST /notes/a/write", ` { "text" : "hello" } `, "Idempotency-Key: 1")
		s.want(422, "key-reused", "POST /notes/a/write", `{"text":"other"}`, "Idempotency-Key: 1")
		s.want(400, "Idempotency-Key", "POST /notes/a/write", hello, "Idempotency-Key: 1", "Idempotency-Key: 2")
		s.want(400, "255", "POST /notes/a/write", hello, "Idempotency-Key: "+strings.Repeat("k", 256))
		began := time.Now()
		for range 2 {
			if h := s.want(202, "{}", "POST /notes/a/write", `{"text":"slow"}`, async, "Idempotency-Key: 2"); h.Get("Preference-Applied") == "" || time.Since(began) > time.Second {
				t.Errorf("answered after %v with %v", time.Since(began), h)
			}
		}
		time.Sleep(time.Minute)
		s.want(200, "2", "POST /notes/a/write", `{"text":"slow"}`, "Idempotency-Key: 2")
		s.want(202, "{}", "POST /notes/a/write", hello, async, "Idempotency-Key: 1")
		time.Sleep(time.Minute)
		s.want(200, `{"id":"a","lines":["hello","slow"]}`, "GET /notes/a", "")
		s.want(200, "5", "POST /counters/a", "5", async)
		inMemory := s.stream("/counters/a")
		inMemory.await("data: 5")
		s.want(200, "6", "POST /counters/a", "1")
		inMemory.await("data: 6")
		check(inMemory.Close())
	})
}

func TestBadBodiesAreRefusedWithThePlace(t *testing.T) {
	onNode(t, setup{}, func(s *server) {
		for body, detail := range map[string]string{
			"{\"text\":\"caf\xe9\"}":                        "at byte 13: invalid UTF-8",
			`{"text":"\ud83d"}`:                             "at byte 10: invalid UTF-8, or an unpaired surrogate",
			`{"text":"\ude00\ud83d"}`:                       "at byte 10",
			`{"text":"a","txet":1}`:                         `unknown field "txet"; the fields are ["text" "tags" "meta"]`,
			`{"Text":"a"}`:                                  `unknown field "Text"`,
			`{"text":"a","text":"b"}`:                       `"text" is repeated`,
			`{"text":"a","tags":{"x":1,"x":2}}`:             `at /tags: the field "x" is repeated`,
			`{"text":"a","tags":{"a/b":"1"}}`:               "at /tags/a~1b: expected integer, not string",
			`{"text":"a","tags":{"x":1.5}}`:                 "at /tags/x: expected integer, not number",
			`{"tags":{"x":9223372036854775808},"text":"a"}`: "at byte 32: number 9223372036854775808 does not fit",
			`{"text":null}`:                                 "at /text: expected string, not null",
			`{"text":"a"} {}`:                               "at byte 14: invalid JSON",
			`{"text":"a"`:                                   "at byte 11: invalid JSON",
			`text=a`:                                        "at byte 2: invalid JSON",
			`null`:                                          "expected object, not null",
			``:                                              `the field "text" is missing`,
			`{"text":"a","meta":` + nested(101) + `}`:       "nested more than 100 deep",
		} {
			s.want(400, detail, "POST /notes/a/write", body)
		}
		s.want(200, "9007199254740993", "POST /counters/a", "\uFEFF 9007199254740993.00")
		s.want(200, "1", "POST /notes/b/write", `{"tags":{"x":-1.0,"y":20.0},"text":"1.0"}`, "Idempotency-Key: k")
		s.want(200, "1", "POST /notes/b/write", `{"tags":{"x":-1,"y":20},"text":"1.0"}`, "Idempotency-Key: k")
		s.want(400, "expected integer", "POST /counters/a", "1.5e0")
		s.want(400, "the body is empty", "POST /counters/a", " ")
		s.want(413, "262144", "POST /notes/a/write", `{"text":"`+strings.Repeat("x", 256<<10)+`"}`, "Expect: 100-continue")
		s.want(200, `{"id":"","lines":null}`, "GET /notes/a", "")

		s.want(200, "1", "POST /notes/a/write", "\uFEFF"+`{"text":"\ud83d\ude00\\ud83d\ufffd"}`+"\r\n")
		s.want(200, "2", "POST /notes/a/write", `{"text":"b","meta":`+nested(100)+`}`, "Content-Type: application/x-www-form-urlencoded")
		s.want(200, `"😀\\ud83d� 7"`, "GET /notes/a/show?from=0&suffix=+7&_=123", "")
		s.want(200, `"b7"`, "GET /notes/a/show?from=1&suffix=7", "")
		for query, detail := range map[string]string{"": "missing", "from=x": "at /from", "from=256": "does not fit", "from=1&from=2": "repeated", "from=1&suffix=%FF": "UTF-8", "%": "query"} {
			s.want(400, detail, "GET /notes/a/show?"+query, "")
		}
		s.want(200, "{}", "DELETE /notes/a", "")
	})
}

func nested(depth int) string {
	return strings.Repeat("[", depth) + strings.Repeat("]", depth)
}

func TestRequestsAreBoundedAndRefusalsCounted(t *testing.T) {
	onNode(t, setup{change: func(a *gateway.API) { a.MaxRequests, a.MaxStreams, a.MaxBody = 1, 1, 20 }}, func(s *server) {
		post := func(rest string) func() int {
			c := s.dial()
			go func() { _, _ = io.WriteString(c, "POST /notes/a/write HTTP/1.1\r\nHost: api\r\n"+rest) }() // the server may not read it all
			return func() int {
				defer c.Close()
				response, err := http.ReadResponse(bufio.NewReader(c), nil)
				check(err)
				return response.StatusCode
			}
		}
		slow := post("Content-Length: 16\r\n\r\n{")
		synctest.Wait()
		s.want(503, "overloaded", "GET /notes/a", "")
		if began := time.Now(); slow() != 408 || time.Since(began) != s.Timeout {
			t.Errorf("a slow body did not get 408 in time, but after %v", time.Since(began))
		}
		if status := post("Transfer-Encoding: chunked\r\n\r\n20\r\n" + strings.Repeat(" ", 32) + "\r\n0\r\n\r\n")(); status != 413 {
			t.Errorf("a large chunked body got %d", status)
		}
		s.stream("/notes/a") // and never reads again
		s.want(503, "overloaded", "GET /notes/a", "", acceptStream)
		refused := s.open("GET /notes/a", "", acceptStream)
		check(refused.Body.Close())
		if !refused.Close {
			t.Error("a refused stream keeps its connection, so its client cannot reach another node")
		}
		for range 400 {
			s.want(200, "{}", "DELETE /notes/a", "")
			s.want(200, "1", "POST /notes/a/write", hello)
		}
		time.Sleep(time.Minute)
		if got, want := fmt.Sprint(s.Stats()), "{0 0 map[overloaded:3 slow-body:1 stalled:1 too-large:1]}"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestAuthorizationComesFirst(t *testing.T) {
	var calls []gateway.Call
	errs := map[string]error{"": gateway.ErrUnauthenticated, "eve": errors.New(secret), "outage": entity.ErrTemporary}
	onNode(t, setup{authorize: func(r *http.Request, call gateway.Call) error {
		calls = append(calls, call)
		return errs[r.Header.Get("Authorization")]
	}}, func(s *server) {
		if s.want(401, "unauthenticated", "POST /notes/a%2Fb/write", "no JSON").Get("WWW-Authenticate") == "" {
			t.Error("no challenge")
		}
		s.want(403, "forbidden", "GET /notes/a", "", "Authorization: eve", acceptStream)
		s.want(503, "not-handled", "POST /polls/p", hello, "Authorization: outage")
		s.want(403, "forbidden", "POST /polls/p/vote", `"x"`, "Authorization: eve")
		s.want(404, "not-found", "GET /polls/p", "", "Authorization: ann")
		s.want(403, "another origin", "POST /notes/a/write", hello, "Authorization: ann", "Origin: https://other.example")
		want := "[{note a/b write} {note a read} {workflow.poll p start} {workflow.poll p signal:voted} {workflow.poll p status}]"
		if fmt.Sprint(calls) != want {
			t.Errorf("authorize saw %v", calls)
		}
		for id, err := range s.notes.IDs(s.t.Context(), "") {
			t.Errorf("%s was stored: %v", id, err)
		}
		check(s.CrossOrigin.AddTrustedOrigin("https://other.example"))
		s.want(200, "1", "POST /notes/a/write", hello, "Authorization: ann", "Origin: https://other.example")
	})
}

func TestAStreamFollowsItsEntity(t *testing.T) {
	onNode(t, setup{}, func(s *server) {
		s.want(422, "locked", "GET /notes/a/show?from=0", "", acceptStream)
		s.want(400, "Last-Event-ID", "GET /notes/a", "", acceptStream, "Last-Event-ID: -1")
		s.want(200, `{"id":"","lines":null}`, "GET /notes/a", "", "Accept: text/event-stream; q=0.0, application/json")
		events := s.stream("/v1/notes/a")
		events.want(`id: 0|data: {"id":"","lines":null}`)
		for range 10 { // longer than the server's timeouts
			events.want(": keep-alive")
		}
		s.want(200, "1", "POST /notes/a/write", `{"text":"x\n\ndata: y"}`)
		const first = `id: 1|data: {"id":"a","lines":["x\n\ndata: y"]}`
		events.want(first)
		s.stream("/notes/a", "Last-Event-ID: 1").want(": keep-alive")
		s.stream("/notes/a", "Last-Event-ID: 99").want(first)
		s.stream("/notes/a?lastEventId=1").want(": keep-alive")
		s.stream("/notes/a?lastEventId=0", "Last-Event-ID: 1").want(": keep-alive") // as when an EventSource connects again
		s.want(400, "lastEventId", "GET /notes/a?lastEventId=x", "", acceptStream)

		faulty := s.stream("/notes/a/show?from=1", "Last-Event-ID: 99")
		faulty.await(`id: 1|event: problem|data: {"title":"Internal Server Error"`)
		s.want(200, "2", "POST /notes/a/write", hello)
		faulty.want(`id: 2|data: "hello"`)
		s.want(200, "{}", "DELETE /notes/a", "")
		faulty.want("id: 3|event: deleted|data: {}")
	})
}

func TestShutdownFinishesRequestsAndEndsStreams(t *testing.T) {
	onCluster(t, 3, setup{}, func(t *testing.T, c *troupetest.Cluster[*server]) {
		for i := range 2 {
			s, next, seq := c.App(i), c.App(i+1), i+1
			events := s.stream("/notes/a")
			events.await(fmt.Sprint("id: ", i))
			var request sync.WaitGroup
			request.Go(func() { s.want(200, fmt.Sprint(seq), "POST /notes/a/write", `{"text":"slow"}`) })
			request.Go(func() { events.want("EOF") })
			synctest.Wait()
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			check(s.http.Shutdown(ctx))
			cancel()
			request.Wait()
			check(c.Leave(i))
			resumed := next.stream("/notes/a", fmt.Sprint("Last-Event-ID: ", i))
			if got := resumed.next(); !strings.HasPrefix(got, fmt.Sprint("id: ", seq, "|")) {
				t.Errorf("resumed with %s", got)
			}
			resumed.Close()
		}
	})
}

func TestStatusOfATerminatedRun(t *testing.T) {
	onNode(t, setup{}, func(s *server) {
		s.want(202, "{}", "POST /polls/p", hello)
		events := s.stream("/polls/p/run")
		s.want(202, "{}", "POST /polls/p/vote", `"a"`)
		events.await(`"progress":{"votes":1}`)
		check(s.polls.Terminate(s.t.Context(), "p", "fraud"))
		events.await(`"status":"terminated"`)
		s.want(200, `"terminated"`, "GET /polls/p", "")
		s.want(409, "finished", "POST /polls/p/vote", `"b"`)
	})
}

func TestWorkflowRoutes(t *testing.T) {
	onNode(t, setup{}, func(s *server) {
		s.want(404, "not-found", "GET /polls/p", "", acceptStream)
		s.want(404, "not-found", "POST /polls/p/late", `"x"`)
		s.want(422, "empty", "POST /polls/p", `{"text":""}`)
		s.want(202, "{}", "POST /polls/p", `{"text":":","tags":{"a":1,"b":2}}`)
		s.want(202, "{}", "POST /polls/p", `{"tags":{"b":2,"a":1},"text":":"}`)
		s.want(409, "conflict", "POST /polls/p", hello)
		events := s.stream("/polls/p")
		events.await(`data: "waiting"`)
		s.want(202, "{}", "POST /polls/p/vote", `"a"`, "Idempotency-Key: 1")
		s.want(202, "{}", "POST /polls/p/vote", `"a"`, "Idempotency-Key: 1")
		s.want(202, "{}", "POST /polls/p/vote", `"b"`)
		events.await(`data: "succeeded:ab"`)
		s.want(200, `"succeeded:ab"`, "GET /polls/p", "")
		s.want(409, "finished", "POST /polls/p/vote", `"c"`)
		s.want(202, "{}", "POST /polls/p/late", `"c"`)
		events.await(`event: problem|data: {"title":"Not Found"`)

		s.want(202, "{}", "POST /polls/q", `{"text":"pan"}`)
		events = s.stream("/polls/q")
		s.want(202, "{}", "POST /polls/q/vote", `"i"`)
		s.want(202, "{}", "POST /polls/q/vote", `"c"`)
		events.await(`event: problem|data: {"title":"Internal Server Error"`)
		events.want("EOF")
	})
}

func TestMistakesInRoutesPanic(t *testing.T) {
	types := entity.Stored[note]("mistakes")
	list := entity.View(types, "list", func(*note, []int) (int, error) { return 0, nil })
	for want, add := range map[string]func(*gateway.API){
		"authorization function": func(*gateway.API) { gateway.New(nil) },
		`"POST /a": the path`:    func(a *gateway.API) { gateway.Post(a, "/a", nil, write) },
		`{x}": two wildcards`:    func(a *gateway.API) { gateway.Post(a, "/{x}/{x}", nil, write) },
		"overlaps /openapi.json": func(a *gateway.API) { gateway.Get(a, "/{id}", nil, read) },
		`write": it overlaps`:    func(a *gateway.API) { gateway.Post(a, "/notes/{id}/write", nil, write) },
		`all/{id}": it overlaps`: func(a *gateway.API) { gateway.Post(a, "/notes/all/{id}", nil, write) },
		"declaration is invalid": func(a *gateway.API) {
			gateway.Post(a, "/a/{id}", nil, entity.Method[note, int, int](types, "nil", nil))
		},
		"the view's argument": func(a *gateway.API) { gateway.Get(a, "/a/{id}", nil, list) },
		"wire.RegisterError": func(a *gateway.API) {
			gateway.Post(a, "/a/{id}", nil, write, gateway.OnError(errors.New("plain"), 409))
		},
		"202 for Start and Signal": func(a *gateway.API) { gateway.Post(a, "/a/{id}", nil, write, gateway.OnError(errLocked, 202)) },
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("got the panic %s, want %s", got, want)
				}
			}()
			api := gateway.New(gateway.AllowAll)
			gateway.Post(api, "/notes/{id}/write", nil, write)
			add(api)
		}()
	}
}

func TestTheDocumentListsEachRoute(t *testing.T) {
	onNode(t, setup{}, func(s *server) {
		var document struct {
			Paths map[string]map[string]struct {
				OperationID string
				Parameters  []struct{ Name string }
				RequestBody *struct{}
				Responses   map[string]struct{ Content map[string]any }
			}
		}
		response := s.open("GET /v1/openapi.json", "")
		defer response.Body.Close()
		check(json.NewDecoder(response.Body).Decode(&document))
		for request, want := range map[string]string{
			"post /notes/{id}/write": "note.write [{id} {Idempotency-Key}] body 1 0",
			"put /notes/{id}":        "note.write#2 [{id} {Idempotency-Key}] body 1 0 locked",
			"delete /notes/{id}":     "note.erase [{id} {Idempotency-Key}] 1 0",
			"get /notes/{id}/show":   "note.show [{id} {from} {suffix} {Last-Event-ID} {lastEventId}] 2 0",
			"post /counters/{id}":    "counter.count [{id}] body 1 0",
			"post /polls/{id}":       "workflow.poll.start [{id}] body 0 1",
		} {
			verb, path, _ := strings.Cut(request, " ")
			o := document.Paths[path][verb]
			got := fmt.Sprint(o.OperationID, " ", o.Parameters)
			if o.RequestBody != nil {
				got += " body"
			}
			if got += fmt.Sprint(" ", len(o.Responses["200"].Content), len(o.Responses["202"].Content)); o.Responses["423"].Content != nil {
				got += " locked"
			}
			if got != want {
				t.Errorf("%s: got %s, want %s", request, got, want)
			}
		}
	})
}
