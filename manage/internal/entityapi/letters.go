package entityapi

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/inventory"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/store/driver"
)

// A shownLetter is a dead letter with the fields that a pending message has too.
type shownLetter struct {
	QueryID  string             `json:"queryId"` // Entity, escaped for ?id=
	Method   string             `json:"method,omitempty"`
	Argument *adminjson.Excerpt `json:"argument,omitempty"`
	Failed   time.Time          `json:"failed"`
	deliver.DeadLetter
}

// showLetter returns the JSON form of a dead letter. Its idempotency key and its argument need the
// token.
func showLetter(n *troupe.Node, m driver.Message, authorized bool) shownLetter {
	l := shownLetter{QueryID: url.QueryEscape(m.Entity), Method: inbox.Of(n).Name(&m), Failed: inbox.GivenUp(&m)}
	l.DeadLetter = deliver.DeadLetter{
		ID: m.ID, Type: m.Type, Entity: m.Entity, Reminder: m.Reminder, Sent: time.UnixMicro(m.Sent).UTC(), Attempts: m.Attempts, Error: publicError(&m),
	}
	if authorized {
		l.Key, l.Data, l.Error = m.Key, m.Data, inbox.LastError(&m)
		l.Argument = newStoredReader(n, m.Type, m.Entity).describe(&m).Argument
	}
	return l
}

// publicError returns a message's last error for a client without the token, which must not learn
// its idempotency key.
func publicError(m *driver.Message) string { return withoutKey(inbox.LastError(m), m.Key) }

// groupOf returns the group of a dead letter, without its count and times.
func groupOf(n *troupe.Node, m *driver.Message) console.LetterGroup {
	cause, _ := console.Cause(publicError(m), m.Entity, "")
	return console.LetterGroup{Type: m.Type, Method: inbox.Of(n).Name(m), Cause: cause}
}

// letterFilter returns a function that reports whether a dead letter has the type, id, method and cause of a query.
func letterFilter(n *troupe.Node, q url.Values) func(*driver.Message) bool {
	is := func(field, value string) bool { return cmp.Or(q.Get(field), value) == value }
	return func(m *driver.Message) bool {
		if !is("type", m.Type) || !is("id", m.Entity) {
			return false
		}
		g := groupOf(n, m)
		return is("method", g.Method) && is("cause", g.Cause)
	}
}

// Letters serves dead letters, which are durable messages that were given up.
type Letters struct{ Node *troupe.Node }

// scan is inventory.ScanLetters for the dead letters that match a query. With the token, it searches the whole error, as a
// bulk change does. Otherwise it leaves out the idempotency key, which a client could guess piece by piece.
func (x Letters) scan(ctx context.Context, q url.Values, authorized bool, after int64, visit func(driver.Message) bool) (next int64, _ error) {
	db := x.Node.Store()
	if db == nil {
		return 0, nil
	}
	matches, errorOf := letterFilter(x.Node, q), publicError
	if authorized {
		errorOf = inbox.LastError
	}
	return inventory.ScanLetters(ctx, db, x.Node.Name(), after, func(m driver.Message) bool {
		if !matches(&m) || !strings.Contains(errorOf(&m), q.Get("error")) {
			return true
		}
		return visit(m)
	})
}

// A letterPage is the response to GET /dead-letters. Keys and data are included only for a request with the token.
type letterPage struct {
	Letters []shownLetter `json:"deadLetters"`
	Next    int64         `json:"next,omitempty"` // the value of ?after= for the next page
	Last    bool          `json:"last,omitempty"` // although Next is set, no dead letter follows yet
}

// read returns the matching dead letters after an ID. A page is bounded in bytes too.
func (x Letters) read(r *http.Request, after int64, limit int) (letterPage, error) {
	page, authorized, size := letterPage{Letters: []shownLetter{}}, web.AudienceOf(r).HasToken, 0
	next, err := x.scan(r.Context(), r.URL.Query(), authorized, after, func(m driver.Message) bool {
		page.Letters, page.Next, size = append(page.Letters, showLetter(x.Node, m, authorized)), m.ID, size+len(m.Data)
		return len(page.Letters) < limit && size < driver.PageBytes
	})
	page.Next, page.Last = max(page.Next, next), next == 0 && page.Next != 0
	return page, err
}

// List returns a page of the dead letters that the query selects.
func (x Letters) List(r *http.Request) (any, error) {
	after, err := strconv.ParseInt(cmp.Or(r.URL.Query().Get("after"), "0"), 10, 64)
	limit, valid := web.LimitOf(r.URL.Query())
	if err != nil || !valid {
		return nil, web.BadRequest("after must be a dead letter's ID, and limit from 1 to 1000")
	}
	return x.read(r, after, limit)
}

// One returns the dead letter in the path.
func (x Letters) One(r *http.Request) (any, error) {
	id, _ := letterID(r)
	page, err := x.read(r, id-1, 1)
	if err != nil || len(page.Letters) == 0 || page.Letters[0].ID != id {
		return nil, cmp.Or[error](err, deliver.ErrNoDeadLetter)
	}
	return page.Letters[0], nil
}

func letterID(r *http.Request) (id int64, isValid bool) {
	id, err := strconv.ParseInt(web.SentWildcard(r, "id"), 10, 64)
	return id, err == nil
}

// HasLetterID reports whether the wildcard id of a path is a number. The routes of one dead letter exist only then.
func HasLetterID(r *http.Request) bool {
	_, isValid := letterID(r)
	return isValid
}

// Groups counts dead letters by type, method and cause. Each page counts only the dead letters that
// it has scanned, so the client adds up the pages.
func (x Letters) Groups(r *http.Request) (any, error) {
	after, limit, err := web.PageOf(r.URL.Query())
	if err != nil {
		return nil, err
	}
	groups, byKey := []*console.LetterGroup{}, map[console.LetterGroup]*console.LetterGroup{}
	next, err := x.scan(r.Context(), r.URL.Query(), web.AudienceOf(r).HasToken, after, func(m driver.Message) bool {
		key, at := groupOf(x.Node, &m), inbox.GivenUp(&m)
		g := byKey[key]
		if g == nil {
			g = new(key)
			g.First, byKey[key], groups = at, g, append(groups, g)
		}
		g.Count, g.Last = g.Count+1, at
		return len(groups) < limit
	})
	return map[string]any{"groups": groups, "next": next}, err
}
