package sockets

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

func TestAnInvalidCallLeavesItsSocketOpen(t *testing.T) {
	onNode(t, setup{}, func(_ *testing.T, s *server) {
		c := s.join("/a/board", boardAt(0))
		for frame, answer := range map[string]string{
			`{"id":1,"call":"ban","arg":"bob"}`:       `{"id":1,"problem":{"title":"Not Found","status":404`,
			`{"call":"said","arg":"hi"}`:              `"status":404`,
			`{"call":"move","arg":{"x":"a"}}`:         `"status":400,"code":"invalid","detail":"at /x:`,
			`{"call":"move","arg":{"x":1,"y":1}}`:     `"status":400`,
			`nonsense`:                                `{"problem":{"title":"Bad Request","status":400`,
			``:                                        "invalid JSON",
			`[{"call":"board"}]`:                      "one JSON object",
			`{"call":"board"}{"call":"board"}`:        "at byte 17",
			`{"args":1,"call":"say","id":2}`:          `{"id":2,"problem"`,
			`{"call":"board","call":"say"}`:           "repeated",
			`{"call":"say"}`:                          "is missing",
			`{"call":7}`:                              "must name",
			`{"id":{},"call":"board"}`:                "a number or a string",
			`{"call":"say","arg":"\ud800"}`:           "surrogate",
			`{"call":"say","arg":"","key":""}`:        "1 to 255 bytes",
			`{"call":"say","arg":"","key":"\u001fk"}`: "control characters",
		} {
			c.send(frame, `{"id":9007199254740993,"call":"board","key":null}`)
			c.want(answer, `{"id":9007199254740993,"result":0}`)
		}
	})
}

// partial sends the beginning of a frame.
func (c *client) partial(text string) {
	w := must(c.ws.Writer(c.t.Context(), websocket.MessageText))
	must(w.Write([]byte(text)))
	must(w.Write([]byte(strings.Repeat(" ", 4<<10)))) // flushes the client's buffer
}

func TestAFrameThatCannotBeReadClosesItsSocket(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		const call = `{"id":1,"call":"move","arg":{"x":1}}`
		largest := call + strings.Repeat(" ", int(s.MaxBody)-len(call))
		c := s.join("/a/chat")
		c.send(largest, largest+" ")
		c.want(`"result":1`, "too-large", "closed 1009")

		c = s.join("/a/chat")
		check(c.ws.Write(t.Context(), websocket.MessageBinary, []byte(call)))
		c.want("text frames", "closed 1003")

		c = s.join("/a/chat")
		must(c.pipe.Write(append([]byte{0x01, 0x80 | byte(len(call)), 0, 0, 0, 0}, call...))) // a first fragment
		settle()
		c.pipe.Close()

		c = s.join("/a/chat")
		c.partial(call)
		time.Sleep(s.Timeout + 2*time.Second)
		c.want("slow-body", "closed 1008")
		equal(t, "calls", s.room().X, 1)
		equal(t, "open", s.Stats().Streams, 0)
	})
}

func TestFramesShareTheBudgetOfBodies(t *testing.T) {
	onNode(t, setup{}, func(_ *testing.T, s *server) {
		large := `{"id":1,"call":"move","arg":{"x":0}}` + strings.Repeat(" ", 250<<10)
		for range 66 {
			s.join("/a/chat").partial(large)
		}
		c := s.join("/a/chat")
		c.send(`{"id":1,"call":"move","arg":{"x":0}}`, large)
		c.want(`"result":0`, "overloaded", "closed 4503")
		time.Sleep(2 * s.Timeout)
		c = s.join("/a/chat")
		c.send(large)
		c.want(`"result":0`)
	})
}

func TestASocketRouteExplainsItselfToOtherRequests(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		want := func(r *http.Request, status int, text string) {
			t.Helper()
			w := httptest.NewRecorder()
			s.ServeHTTP(w, r)
			equal(t, text, w.Code, status)
			match(t, []string{w.Body.String()}, text)
		}
		r := httptest.NewRequest(http.MethodGet, "/a/chat", nil)
		want(r, 426, "pass on the headers Upgrade and Connection")
		r.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
		want(r, 500, "logged")
		match(t, s.log.take(), "needs an Unwrap method")
		r.Proto, r.ProtoMajor, r.ProtoMinor = "HTTP/2.0", 2, 0
		want(r, 426, "has used HTTP/2.0")
		equal(t, "open", s.Stats().Streams, 0)
	})
}

func TestTheQueryOfASocketIsNotTraced(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	trace := func(s *server) {
		s.http.Handler = otelhttp.NewHandler(s.API, "api", otelhttp.WithTracerProvider(sdk.NewTracerProvider(sdk.WithSpanProcessor(spans))))
	}
	onNode(t, setup{change: trace}, func(t *testing.T, s *server) {
		s.join("/a/chat?ticket=secret")
		attributes := string(must(json.Marshal(spans.Ended()[0].Attributes())))
		if strings.Contains(attributes, "secret") {
			t.Errorf("the span has the ticket: %s", attributes)
		}
	})
}

func TestSocketOptionsAndDocument(t *testing.T) {
	own := func(r *http.Request, _ entity.None) string {
		p, _ := entity.Caller[player](r.Context())
		return p.Name
	}
	change := func(s *server) {
		gateway.Socket(s.API, "/mine", s.rooms, []entity.Operation[room]{inMemory.move, inMemory.say},
			gateway.IDFrom(own), gateway.AllowUnknownFields(), gateway.OnError(errRefused, 409), gateway.Name("mine"), gateway.Reauthorize())
	}
	onNode(t, setup{change: change}, func(t *testing.T, s *server) {
		s.connect("/mine").want(`"status":400`, "closed 4400")
		c := s.join("/mine?as=a")
		c.send(`{"call":"move","arg":{"x":2,"y":1}}`, `{"call":"say","arg":"fail"}`, `{"call":"say","arg":"not listed"}`)
		c.want(`"status":409`)
		equal(t, "the board", s.room().X, 3)

		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/openapi.json", nil))
		var document struct {
			Paths map[string]struct{ Get map[string]any }
		}
		check(json.Unmarshal(w.Body.Bytes(), &document))
		get := document.Paths["/mine"].Get
		match(t, []string{fmt.Sprint(get["operationId"]), fmt.Sprint(get["responses"]), fmt.Sprint(get["x-socket"])},
			"mine", "101:", "move:map[arg:map[$ref:#/components/schemas/")
	})
}

func TestAnInvalidSocketRoutePanics(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		for text, operations := range map[string][]entity.Operation[room]{
			"is nil": {nil}, "say twice": {inMemory.say, inMemory.say}, "not one of the type": {stored.said},
		} {
			func() {
				defer func() { match(t, []string{fmt.Sprint(recover())}, text) }()
				gateway.Socket(s.API, "/{id}/invalid", s.rooms, operations, gateway.Reauthorize())
			}()
		}
	})
}

func TestViolationsOfTheProtocolGetTheirCloseCodes(t *testing.T) {
	onNode(t, setup{}, func(_ *testing.T, s *server) {
		const mask = "\x00\x00\x00\x00"
		for frame, want := range map[string]string{
			"\x81\x02{}":                           "closed 1002", // unmasked
			"\x01\x81" + mask + "{\x80\x01}":       "closed 1002", // likewise, in its second fragment
			"\xc1\x82" + mask + "{}":               "closed 1002",
			"\x88\x84" + mask + "\x03\xe8\xff\xfe": "closed 1007",
			"\x88\x84" + mask + "\x03\xe8é":        "closed 1000",
		} {
			c := s.join("/a/chat")
			must(c.pipe.Write([]byte(frame)))
			c.want(want)
		}
	})
}

func TestNullIsNoArgumentAndARepeatNeedsAStoredKey(t *testing.T) {
	for g, repeated := range map[*game]string{inMemory: "not-repeatable", stored: `"result":1`} {
		onNode(t, setup{game: g}, func(_ *testing.T, s *server) {
			c := s.join("/a/board", boardAt(0))
			for frame, want := range map[string]string{
				`{"id":1,"call":"board","arg": null }`:                      `"result":0`,
				`{"id":1,"call":"say","arg":null}`:                          `"status":400`,
				`{"id":1,"call":"board","repeat":true}`:                     `"result":0`,
				`{"id":1,"call":"board","repeat":"yes"}`:                    "true or false",
				`{"id":1,"call":"write","arg":"x","repeat":true}`:           "not-repeatable",
				`{"id":1,"call":"write","arg":"x","key":"k","repeat":true}`: repeated,
			} {
				c.send(frame)
				c.want(want)
			}
		})
	}
}
