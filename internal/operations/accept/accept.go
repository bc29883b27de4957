// Package accept reads the HTTP header Accept, for the gateway and the server that runs it.
package accept

import (
	"iter"
	"slices"
	"strconv"
	"strings"
)

// jsonRanges are the media ranges that match JSON, from the least specific.
var jsonRanges = []string{"*/*", "application/*", "application/json"}

// PrefersStream reports whether the header names text/event-stream, and prefers it to JSON. At
// equal weights JSON wins if it is named too, because a client that lists all that a route can
// return expects a response that ends.
func PrefersStream(header []string) bool {
	var stream, json float64
	jsonRange := -1 // the most specific one decides
	for _, line := range header {
		for item := range split(line, ',') {
			name, parameters, _ := strings.Cut(item, ";")
			name = strings.ToLower(strings.TrimSpace(name))
			switch i := slices.Index(jsonRanges, name); {
			case name == "text/event-stream":
				stream = max(stream, weight(parameters))
			case i > jsonRange:
				json, jsonRange = weight(parameters), i
			case i == jsonRange && i >= 0:
				json = max(json, weight(parameters))
			}
		}
	}
	jsonNamed := jsonRange == len(jsonRanges)-1
	return stream > json || stream > 0 && stream == json && !jsonNamed
}

// weight returns the parameter q, which is 1 if it is missing and 0 if it is malformed.
func weight(parameters string) float64 {
	for p := range split(parameters, ';') {
		name, value, _ := strings.Cut(p, "=")
		if !strings.EqualFold(strings.TrimSpace(name), "q") {
			continue
		}
		if q, err := strconv.ParseFloat(strings.TrimSpace(value), 64); err == nil && q >= 0 && q <= 1 {
			return q
		}
		return 0
	}
	return 1
}

// split splits text at each separator outside a quoted string.
func split(text string, separator byte) iter.Seq[string] {
	return func(yield func(string) bool) {
		start, quoted := 0, false
		for i := 0; i < len(text); i++ {
			switch c := text[i]; {
			case quoted && c == '\\':
				i++
			case c == '"':
				quoted = !quoted
			case !quoted && c == separator:
				if !yield(text[start:i]) {
					return
				}
				start = i + 1
			}
		}
		yield(text[start:])
	}
}
