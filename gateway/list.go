package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// List exposes an index, one page for each GET. The path's wildcards, if any, are the prefix of the keys. With
// [IDFrom], whose function takes entity.None, or with [FixedID], that ID comes before them.
//
// The query may have limit (50, at most 1,000), after (the previous page's next), reverse, from and to. A wildcard
// or bound stands for an integer, a boolean, a UUID or an RFC 3339 time where the keys have one. The response is
// {"entries": [{"id": ID, "value": V}], "next": CURSOR}, without next on the last page. An entry whose value has no
// JSON form, such as a NaN, or cannot be decoded, is logged, and has only its ID in the list "omitted". The field
// "incomplete" is true while any entity is left out of the index. The cursor is encrypted.
//
// The [Call] has the method "list:" and the index's name. Its ID is made of the wildcards, and names no entity.
func List[S, V any](api *API, path string, in entity.Target[S], x *entity.Index[S, V], options ...Option) {
	withClient(api, path, in, func(in *entity.Client[S]) {
		reportTo(api, in)
		api.addList(path, x, in, reflect.TypeFor[page[V]](), options)
	})
}

type page[V any] struct {
	Entries    []entry[V] `json:"entries"`
	Omitted    []string   `json:"omitted,omitempty" jsonschema:"The IDs of further entries of this page, whose values are unreadable or have no JSON form."`
	Incomplete bool       `json:"incomplete,omitempty" jsonschema:"Some entities could not be indexed, and may belong in this list."`
	Next       string     `json:"next,omitempty" jsonschema:"The parameter after for the next page. The last page has none."`
}

type entry[V any] struct {
	ID    string `json:"id"`
	Value V      `json:"value"`
}

type listQuery struct {
	After   string `json:"after,omitempty" jsonschema:"The field next of the previous page."`
	Limit   int    `json:"limit,omitempty" jsonschema:"The most entries in the page, from 1 to 1000. The default is 50."`
	Reverse bool   `json:"reverse,omitempty" jsonschema:"Lists the highest key first."`
	From    string `json:"from,omitempty" jsonschema:"The lowest value of the part of the key that follows those in the path."`
	To      string `json:"to,omitempty" jsonschema:"The value of that part before which the list ends."`
}

const defaultListLimit = 50

func (a *API) addList(path string, x, in any, result reflect.Type, options []Option) {
	r := &route{pattern: http.MethodGet + " " + path, lists: true, takes: reflect.TypeFor[entity.None]()}
	reader, err := entities.ReaderOf(x, in)
	if reader == nil {
		r.refuse(err.Error())
		return
	}
	r.call = Call{Type: reader.Type, Method: "list:" + reader.Name}
	r.argument, r.result = argumentSchema(reflect.TypeFor[listQuery]()), schemaOf(result)
	r.serve = func(x *exchange) error { return serveList(x, reader) }
	a.add(http.MethodGet, path, r, options)
}

func serveList(x *exchange, reader *index.Reader) error {
	q, limit, err := listRequest(x)
	if err != nil {
		return err
	}
	if err := admitRequest(x.api); err != nil {
		return err
	}
	defer x.api.requests.Add(-1)
	ctx, cancel := context.WithTimeout(x.traced(), x.api.Timeout)
	defer cancel()
	q.After, err = reader.Cursors.Open(ctx, q.After)
	if err != nil {
		return listProblem(x, err)
	}
	var found index.Page
	err = x.api.shares.run(x, func() (err error) {
		found, err = reader.Page(ctx, q, limit, x.api.Timeout)
		return err
	})
	if refusal, refused := errors.AsType[*problem](err); refused {
		return refusal
	}
	if err == nil {
		found.Next, err = reader.Cursors.Seal(ctx, found.Next)
	}
	if err != nil {
		return listProblem(x, err)
	}
	return x.respond(http.StatusOK, encodePage(x, found))
}

// encodePage encodes each value by itself, so that one entity cannot block the list.
func encodePage(x *exchange, found index.Page) page[json.RawMessage] {
	p := page[json.RawMessage]{Entries: make([]entry[json.RawMessage], 0, len(found.Entries)), Next: found.Next, Incomplete: found.Missing > 0}
	for _, e := range found.Entries {
		value, err := x.marshal(e.Value) // which logs its error
		if e.Err != nil {
			err = x.hide(fmt.Errorf("the value of %.80q: %w", e.ID, e.Err), http.StatusOK, "omitted", "")
		}
		if err != nil {
			p.Omitted = append(p.Omitted, e.ID)
		} else {
			p.Entries = append(p.Entries, entry[json.RawMessage]{e.ID, value})
		}
	}
	return p
}

func listRequest(x *exchange) (_ index.Query, limit int, err error) {
	q := listQuery{Limit: defaultListLimit}
	query, err := queryAsJSON(x.r.URL.RawQuery, x.route.argument)
	if err == nil {
		err = decode(query, x.route.argument, &q)
	}
	if err == nil {
		err = x.identifyBy(new(entity.None))
	}
	if err == nil && (q.Limit < 1 || q.Limit > driver.MaxPage) {
		err = invalid("limit must be from 1 to %d", driver.MaxPage)
	}
	var prefix []string
	if x.route.ownID() {
		prefix = append(prefix, x.id)
	}
	for _, name := range x.route.path.wildcards {
		prefix = append(prefix, x.r.PathValue(name))
	}
	return index.TextQuery(prefix, q.From, q.To, q.Reverse, q.After), q.Limit, err
}

func listProblem(x *exchange, err error) *problem {
	switch {
	case errors.Is(err, index.ErrBound):
		return invalid("from or to does not have the type of the keys; a time has the form 2027-01-31T12:00:00Z")
	case errors.Is(err, index.ErrUnordered):
		return invalid("this list has no order, and takes neither from nor to")
	case errors.Is(err, store.ErrBadArgument):
		return invalid("after is not a cursor of this list")
	case persist.Temporary(err):
		return x.hide(err, http.StatusServiceUnavailable, "not-handled", "the list is not available now; repeat the request")
	}
	return x.hide(err, http.StatusInternalServerError, "internal", "the server has logged the cause")
}
