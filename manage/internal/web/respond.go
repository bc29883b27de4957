package web

import (
	"encoding/json"
	"io"
	"mime"
	"net/http"
	"strings"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
)

const (
	// BeatEvery is how often a silent stream writes something, so that proxies keep its connection.
	BeatEvery = 10 * time.Second
	// WriteWithin bounds one write to a stream. A client that takes nothing for so long is cut off.
	WriteWithin = 10 * time.Second
)

// messageBody is the JSON of a response that has only a text.
type messageBody struct {
	Message string `json:"message"`
}

// Message returns the document of a response that has only a text.
func Message(text string) any { return messageBody{text} }

// RefuseCall answers a call that has not been made. Its outcome tells the client that it may repeat the call.
func RefuseCall(w http.ResponseWriter, status int, text string) {
	WriteJSON(w, status, adminjson.CallResult{Outcome: entity.NotHandled.String(), Message: text})
}

// WriteMessage answers with a status and the JSON {"message": text}.
func WriteMessage(w http.ResponseWriter, status int, text string) {
	WriteJSON(w, status, messageBody{text})
}

// WriteJSON answers with a status and a document. It does not escape "<", ">" and "&", because the
// response is not HTML, and tools compare its texts.
func WriteJSON(w http.ResponseWriter, status int, v any) {
	SetContentType(w, "application/json")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(v) // It fails only if the client has gone.
}

// WriteText answers with a status and plain text.
func WriteText(w http.ResponseWriter, status int, text string) {
	SetContentType(w, "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, text) // It fails only if the client has gone.
}

// SetContentType sets the type of a response, and forbids clients to guess another or to cache it.
func SetContentType(w http.ResponseWriter, contentType string) {
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
}

// UnchangedHeader marks a successful response to a request that has changed nothing. The router
// keeps such a request out of the audit log.
const UnchangedHeader = "Troupe-Unchanged"

// PrefersText reports whether an Accept header names plain text before JSON. It ignores weights,
// which people who use curl do not send.
func PrefersText(accept string) bool {
	for kind := range strings.SplitSeq(accept, ",") {
		switch kind, _, _ = mime.ParseMediaType(kind); kind {
		case "text/plain":
			return true
		case "application/json":
			return false
		}
	}
	return false
}
