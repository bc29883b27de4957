package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// An Entry is one key of one entity in an index.
type Entry[V any] struct {
	ID    string
	Value V
}

// List yields the entries of a route of gateway.List, and requests each page when it is needed. The path may have
// a query, such as "?reverse=true&limit=200". An error is the last value. If the gateway has omitted entries whose
// values are unreadable or have no JSON form, an error follows all the others.
func List[V any](ctx context.Context, c *Client, path string) iter.Seq2[Entry[V], error] {
	return func(yield func(Entry[V], error) bool) {
		var omission error
		for next := path; next != ""; {
			var entries []Entry[V]
			var err error
			next, err = listPage(ctx, c, next, &entries, &omission)
			if err != nil {
				yield(Entry[V]{}, err)
				return
			}
			for _, e := range entries {
				if !yield(e, nil) {
					return
				}
			}
		}
		if omission != nil {
			yield(Entry[V]{}, omission)
		}
	}
}

// listPage decodes a page's entries into a pointer, and returns the path of the next page or "". It sets omission
// if that is nil and the page lacks an entry.
func listPage(ctx context.Context, c *Client, path string, entries any, omission *error) (next string, err error) {
	page := struct {
		Entries any
		Omitted []string
		Next    string
	}{Entries: entries}
	request := &call{client: c, method: http.MethodGet, path: path}
	err = request.do(ctx, &page)
	if len(page.Omitted) > 0 && *omission == nil {
		*omission = request.errorOf(failure{err: fmt.Errorf("entries that are unreadable or have no JSON form are omitted; the first is %.80q", page.Omitted[0])})
	}
	if err != nil || page.Next == "" {
		return "", err
	}
	route, query, _ := strings.Cut(path, "?")
	kept := slices.DeleteFunc(strings.Split(query, "&"), func(p string) bool { return p == "" || strings.HasPrefix(p, "after=") })
	next = route + "?" + strings.Join(append(kept, "after="+url.QueryEscape(page.Next)), "&")
	if next == path {
		return "", request.errorOf(failure{err: errors.New("the page is its own successor; a proxy may have dropped the query")})
	}
	return next, nil
}
