package web

import (
	"cmp"
	"net/http"
	"regexp"
	"strconv"
	"strings"
)

// A statusRecorder notes the status of a response.
type statusRecorder struct {
	http.ResponseWriter
	status int
}

func (s *statusRecorder) WriteHeader(status int) {
	s.status = status
	s.ResponseWriter.WriteHeader(status)
}

// serveChange calls the handler of a change, and reports whether something has changed.
func serveChange(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) (hasChanged bool) {
	recorder := &statusRecorder{w, http.StatusOK}
	serve(recorder, r)
	dryRun, _ := strconv.ParseBool(r.PostForm.Get("dryRun"))
	return recorder.status < http.StatusMultipleChoices && !dryRun && w.Header().Get(UnchangedHeader) == ""
}

// operationWords turns the name of an operation into words. A variant gets the word of its plain operation.
var operationWords = strings.NewReplacer("withkeys", "", "retrynow", "retry", "setaside", "set aside")

// Operation returns the operation of a request's form, in words for an audit text.
func Operation(r *http.Request) string {
	return operationWords.Replace(strings.ToLower(r.PostForm.Get("operation")))
}

var placeholder = regexp.MustCompile(`\{\w+\}`)

// expand fills in the template of [Route.Audit].
func expand(template string, r *http.Request) string {
	return placeholder.ReplaceAllStringFunc(template, func(found string) string {
		name := strings.Trim(found, "{}")
		if name == "operation" {
			return Operation(r)
		}
		return cmp.Or(Wildcard(r, name), r.URL.Query().Get(name))
	})
}
