package model

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"
)

// StartStandIn serves [StandIn] on a loopback port until stop is closed, and returns its URL.
func StartStandIn(stop <-chan struct{}) string {
	server := httptest.NewServer(http.HandlerFunc(StandIn))
	go func() {
		<-stop
		server.Close()
	}()
	return server.URL
}

// StandIn takes the place of a model. It calls write_note for "Note: TEXT", and read_note for a question that
// ends with "note?". It repeats any other message word by word, and counts each chunk as a token.
func StandIn(w http.ResponseWriter, r *http.Request) {
	var request Request
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxResponse)).Decode(&request)
	if err != nil || len(request.Messages) == 0 {
		http.Error(w, "want JSON with at least one message", http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	deltas := respond(request.Messages[len(request.Messages)-1])
	for _, d := range deltas {
		select {
		case <-r.Context().Done():
			return
		case <-time.After(30 * time.Millisecond):
			send(w, chunk{Choices: []choice{{d}}})
		}
	}
	send(w, chunk{Choices: []choice{}, Usage: usage{len(deltas)}})
	fmt.Fprint(w, "data: [DONE]\n\n")
}

func respond(m Message) []delta {
	note, isNote := strings.CutPrefix(m.Content, "Note: ")
	switch {
	case m.Role == "tool":
		return words(m.Content)
	case isNote:
		arguments, _ := json.Marshal(map[string]string{"text": note}) // cannot fail
		return callTool(Function{"write_note", string(arguments)})
	case strings.HasSuffix(m.Content, "note?"):
		return callTool(Function{"read_note", "{}"})
	}
	return words("You said: " + m.Content)
}

func words(text string) (deltas []delta) {
	for word := range strings.SplitAfterSeq(text, " ") {
		deltas = append(deltas, delta{Content: word})
	}
	return deltas
}

func callTool(f Function) []delta {
	return []delta{{ToolCalls: []callDelta{{0, ToolCall{"call-1", "function", f}}}}}
}

func send(w http.ResponseWriter, c chunk) {
	data, _ := json.Marshal(c) // cannot fail
	fmt.Fprintf(w, "data: %s\n\n", data)
	_ = http.NewResponseController(w).Flush() // a lost connection ends the request's context
}
