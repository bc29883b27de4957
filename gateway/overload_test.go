//go:build full || acceptance

package gateway_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAStreamOnlyIfItIsPreferred(t *testing.T) {
	const json, stream = "application/json", "text/event-stream"
	onNode(t, setup{}, func(s *server) {
		for accept, want := range map[string]string{
			"application/json, text/event-stream, application/problem+json": json,
			"text/event-stream, application/json":                           json,
			"text/event-stream\napplication/json; charset=utf-8":            json,
			"text/event-stream;q=0.5, */*":                                  json,
			"text/event-stream;q=0.5, application/*;q=0.6":                  json,
			"text/event-stream; charset=utf-8; Q=0.000":                     json,
			"text/event-stream;q=NaN":                                       json,
			`text/html;title="a\", text/event-stream, b"`:                   json,
			"*/*":                       json,
			"text/*":                    json,
			"":                          json,
			"Text/Event-Stream":         stream,
			"text/event-stream;q=0.001": stream,
			"text/event-stream, */*":    stream,
			"application/json;q=0.9\ntext/event-stream":              stream,
			"application/problem+json, text/event-stream":            stream,
			"*/*, application/json;q=0.1, text/event-stream ; q=0.2": stream,
		} {
			headers := strings.Split("Accept: "+strings.ReplaceAll(accept, "\n", "\nAccept: "), "\n")
			response := s.open("GET /notes/a", "", headers...)
			if got := response.Header.Get("Content-Type"); got != want {
				t.Errorf("%q: got %s, want %s", accept, got, want)
			}
			response.Body.Close()
		}
	})
}

func TestLargeBodiesShareABudget(t *testing.T) {
	onNode(t, setup{}, func(s *server) {
		const small = `{"text":"a"}`
		large := small + strings.Repeat(" ", int(s.MaxBody)-len(small))
		var packed bytes.Buffer
		packer := gzip.NewWriter(&packed)
		fmt.Fprint(packer, large)
		check(packer.Close())
		upload := func(sent string) { // and then stall
			c := s.dial()
			go func() { _, _ = io.Copy(io.Discard, c) }() // until the server closes it
			fmt.Fprintf(c, "POST /notes/b/write HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", len(large), sent)
			synctest.Wait()
		}
		for range 65 {
			upload("{")
		}
		s.want(200, "1", "POST /notes/a/write", large)
		for range 65 {
			upload(large[1:])
		}
		// The server answers before it has read this body. An http.Client may report the failed write instead.
		c := s.dial()
		defer c.Close()
		go fmt.Fprintf(c, "POST /notes/a/write HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", len(large), large)
		response, err := http.ReadResponse(bufio.NewReader(c), nil)
		check(err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		check(err)
		if response.StatusCode != http.StatusServiceUnavailable || response.Header.Get("Content-Type") != "application/problem+json" || !bytes.Contains(body, []byte(`"code":"overloaded"`)) {
			s.t.Errorf("a body beyond the budget: got %s %s", response.Status, body)
		}
		s.want(503, "overloaded", "POST /notes/a/write", packed.String(), "Content-Encoding: gzip")
		s.want(200, "2", "POST /notes/a/write", small)
		time.Sleep(2 * s.Timeout)
		s.want(200, "3", "POST /notes/a/write", large)
	})
}
