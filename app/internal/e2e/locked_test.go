//go:build full || acceptance

package e2e

import (
	"database/sql"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/browsertest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store/sqlite"
)

// lockedNode returns the management handler of a node whose SQLite file another connection has locked.
func lockedNode(t *testing.T) (_ http.Handler, unlock func()) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, path := t.Context(), filepath.Join(t.TempDir(), "notes.db")
	db, err := sqlite.Open(ctx, sqlite.Config{Path: path})
	check(err)
	t.Cleanup(func() { db.Close() })
	n, err := troupe.Start(ctx, troupe.Config{Store: db, Log: slog.New(slog.DiscardHandler)})
	check(err)
	t.Cleanup(n.Kill)
	notes := entity.Stored[int]("note")
	edit := entity.Method(notes, "edit", func(n *int, _ entity.Ctx, _ int) (int, error) { *n++; return *n, nil })
	client, err := notes.Join(n)
	check(err)
	handler, err := manage.Handler(n, manage.Options{})
	check(err)
	_, err = edit(ctx, client, "a", 0)
	check(err)

	other, err := sql.Open("sqlite3", "file:"+path+"?_txlock=immediate")
	check(err)
	t.Cleanup(func() { other.Close() })
	lock, err := other.BeginTx(ctx, nil)
	check(err)
	check(edit.Tell(ctx, client, "a", 0))
	return handler, func() { check(lock.Rollback()) }
}

func TestALockedSQLiteFileIsNamedAndStaysInTheTimeline(t *testing.T) {
	t.Parallel()
	handler, unlock := lockedNode(t)
	await := func(pattern string) {
		t.Helper()
		for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/cluster/overview", nil))
			if regexp.MustCompile(pattern).Match(w.Body.Bytes()) {
				return
			} else if time.Since(began) > time.Minute {
				t.Fatalf("the overview lacks %s: %s", pattern, w.Body)
			}
		}
	}
	await(`"problems":\[\{"what":"store","why":"[^"]*notes.db is locked by another connection.*has lost the database`)
	unlock()
	await(`has lost the database.*has the database again[^"]*notes.db is locked`)
}

func TestALockedSQLiteFileInChromium(t *testing.T) {
	t.Parallel()
	p := browsertest.Open(t)
	handler, unlock := lockedNode(t)
	server := httptest.NewServer(handler)
	defer server.Close()
	p.Offline.Store(true) // the page still polls when the server closes
	p.Do(chromedp.Navigate(server.URL + "/ui/"))
	p.Await(`/^The database is not available\s+.*notes.db is locked by another connection/.test(text("#problems .problem"))`)
	p.Await(`text("#timeline").includes("has lost the database")`)
	p.InBothLayouts("notes-locked")
	unlock()
	p.Await(`text(".heading .badge") == "Healthy" && /has the database again, after \d.*notes.db is locked[^]*has lost the database/.test(text("#timeline"))`)
	p.Screenshot("notes-unlocked")
}
