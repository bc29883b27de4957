package model

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
)

func ExampleClient_Complete() {
	server := httptest.NewServer(http.HandlerFunc(StandIn))
	defer server.Close()
	request := Request{Messages: []Message{{Role: "user", Content: "Hello"}}}
	reply, err := Client{URL: server.URL}.Complete(context.Background(), request, func(_ context.Context, text string) error {
		_, err := fmt.Printf("%q ", text)
		return err
	})
	fmt.Println(reply.Tokens, err)
	// Output: "You " "said: " "Hello" 3 <nil>
}

func discard(string) error { return nil }

// recorded is a response of llama.cpp's server, build 9222, with the model distilbert/distilgpt2.
// The limit of tokens has cut off its third tool call.
func recorded(t testing.TB) string {
	data, err := os.ReadFile("testdata/llama.cpp.txt")
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestDecodeARecordedResponse(t *testing.T) {
	reply, err := decode(strings.NewReader(recorded(t)), discard)
	if err != nil || reply.Tokens != 490 || len(reply.Message.ToolCalls) != 3 {
		t.Fatalf("got %+v, %v; want 3 calls and 490 tokens", reply, err)
	}
	for i, want := range []string{`{"text": "Launch on Friday"}`, `{"text": "Launch on Friday"}`, `{}`} {
		if call := reply.Message.ToolCalls[i]; call.ID == "" || call.Function != (Function{"write_note", want}) {
			t.Errorf("call %d is %+v, want %s", i, call, want)
		}
	}
}

const hello, done = `data:{"choices":[{"delta":{"content":"Hello"}}]}` + "\r\n\r\n", "\ndata: [DONE]\n\n"

func TestFailures(t *testing.T) {
	for _, tt := range []struct {
		status     int
		body, want string
		permanent  bool
	}{
		{401, "bad key", "bad key", true},
		{429, "", "429", false},
		{503, "", "503", false},
		{200, hello, "unexpected EOF", false},
		{200, "data: {" + done, "decode a chunk", false},
		{200, `data: {"error":{"message":"busy"}}` + done, "busy", false},
		{200, `data: {"choices":[{"delta":{"tool_calls":[{"index":-1}]}}]}` + done, "index -1", true},
		{200, strings.Repeat(hello, maxBytes/5+1) + done, "more than", true},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, tt.body, tt.status) }))
		_, err := Client{URL: server.URL}.Complete(t.Context(), Request{}, func(context.Context, string) error { return nil })
		server.Close()
		if !strings.Contains(fmt.Sprint(err), tt.want) || errors.Is(err, ErrPermanent) != tt.permanent {
			t.Errorf("%d %.60q: got %v; want %q, permanent: %t", tt.status, tt.body, err, tt.want, tt.permanent)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(`data: {"choices":[{"delta":{"tool_calls":[{"index":0,"function":{"arguments":"{"}}]}}]}` + done)
	f.Add(hello + ": comment\n" + hello + done)
	f.Fuzz(func(t *testing.T, body string) {
		written := ""
		reply, err := decode(strings.NewReader(body), func(text string) error {
			written += text
			return nil
		})
		if len(written) > maxBytes || len(reply.Message.ToolCalls) > maxToolCalls || err == nil && written != reply.Message.Content {
			t.Errorf("%q: wrote %q, and returned %+v", body, written, reply)
		}
	})
}
