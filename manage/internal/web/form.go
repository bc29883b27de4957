package web

import (
	"cmp"
	"errors"
	"mime"
	"net/http"
)

// MaxForm bounds a form, in bytes. Forms have only a few short fields.
const MaxForm = 16 << 10

// WithForm returns an endpoint that first calls [ReadForm], so that serve finds the fields in
// r.PostForm.
func WithForm(serve Endpoint) Endpoint {
	return func(r *http.Request) (any, error) {
		if err := ReadForm(r); err != nil {
			return nil, err
		}
		return serve(r)
	}
}

// ReadForm is [ParseForm] for a change that has no dry run. It refuses the field dryRun, because
// ignoring it would make the change that the client only wanted to preview.
func ReadForm(r *http.Request) error {
	err := ParseForm(r)
	if err == nil && AsksForDryRun(r) {
		return ErrDryRun
	}
	return err
}

// AsksForDryRun reports whether a form has the field dryRun. Any value but "false" counts, so that
// a misspelled one changes nothing.
func AsksForDryRun(r *http.Request) bool {
	return cmp.Or(r.PostFormValue("dryRun"), "false") != "false"
}

// ErrDryRun refuses a dry run of a change that has none.
var ErrDryRun = WithStatus(http.StatusBadRequest, "Nothing was changed: only the forms of a Restart and of PUT /dead-letters without an ID take dryRun")

// ParseForm reads a URL-encoded or multipart body into r.PostForm. A body without a content type
// has no fields.
func ParseForm(r *http.Request) (err error) {
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	switch kind {
	case "application/x-www-form-urlencoded":
		err = r.ParseForm()
	case "multipart/form-data":
		err = r.ParseMultipartForm(MaxForm)
	case "":
	default:
		return WithStatus(http.StatusUnsupportedMediaType, "Send the form as application/x-www-form-urlencoded or multipart/form-data")
	}
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return WithStatus(http.StatusRequestEntityTooLarge, "The form is larger than 16 KiB")
	}
	if err != nil {
		return WithStatus(http.StatusBadRequest, "The form cannot be read: %v", err)
	}
	return nil
}
