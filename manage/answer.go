package manage

import (
	"encoding/json"
	"io"
	"net/http"
)

type messageBody struct {
	Message string `json:"message"`
}

func writeMessage(w http.ResponseWriter, status int, text string) {
	writeJSON(w, status, messageBody{text})
}

// writeJSON leaves "<", ">" and "&" as they are: the answers are not HTML, and
// tools compare texts.
func writeJSON(w http.ResponseWriter, status int, v any) {
	setContentType(w, "application/json")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(v) // only a caller who has gone away makes it fail
}

func writeText(w http.ResponseWriter, status int, text string) {
	setContentType(w, "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, text) // as above
}

// setContentType sets the type of a response, and forbids clients to guess another or to cache it.
func setContentType(w http.ResponseWriter, contentType string) {
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
}
