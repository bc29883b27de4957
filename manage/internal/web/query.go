package web

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/store/driver"
)

// LimitOf reads the size of a page from ?limit=, which is 100 by default.
func LimitOf(q url.Values) (limit int, valid bool) {
	limit, err := strconv.Atoi(cmp.Or(q.Get("limit"), "100"))
	return limit, err == nil && limit >= 1 && limit <= driver.MaxPage
}

// PageOf reads the numeric cursor ?after= and the size of a page.
func PageOf(q url.Values) (after int64, limit int, _ error) {
	after, err := strconv.ParseInt(cmp.Or(q.Get("after"), "0"), 10, 64)
	limit, valid := LimitOf(q)
	if err != nil || after < 0 || !valid {
		return 0, 0, BadRequest(`after must be the "next" of a page, and limit from 1 to 1000`)
	}
	return after, limit, nil
}

// OnlyFields returns an error if a query or a form has a field that is unknown, repeated or empty.
// Routes that select many things use it, because an ignored filter would select more than the
// client meant. place names the query or the form in the error.
func OnlyFields(place string, given url.Values, names ...string) error {
	for name, values := range given {
		if !slices.Contains(names, name) || len(values) > 1 || values[0] == "" {
			return fmt.Errorf("%.80q is unknown, repeated or empty; the %s takes %s", name, place, strings.Join(names, ", "))
		}
	}
	return nil
}
