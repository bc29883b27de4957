//go:build full || acceptance

package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/sqlite"
)

func TestAReaderLearnsOfAGap(t *testing.T) {
	for name, open := range map[string]func(*testing.T) store.Store{
		"memory": func(*testing.T) store.Store { return store.NewMemory() },
		"sqlite": func(t *testing.T) store.Store {
			return must(sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(t.TempDir(), "db")}))
		},
		"postgres": func(t *testing.T) store.Store {
			return must(postgres.Open(t.Context(), postgres.Config{URL: pgtest.New(t).URL()}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			db := open(t)
			defer db.Close()
			node := must(troupe.Start(t.Context(), troupe.Config{Store: db}))
			defer node.Kill()
			checkGaps(t, node)
		})
	}
}

// A history is an entity type whose method emits n events, or deletes the entity if n is 0.
type history struct {
	t      *testing.T
	client *entity.Client[int]
	method entity.Op[int, int, int]
}

func newHistory(t *testing.T, node *troupe.Node, name string, keep int) history {
	typ := entity.EventSourced(name, func(n *int, _ any) { *n++ }, entity.Event[Sold]("sold"), entity.SnapshotEvery(10), entity.KeepEvents(keep))
	method := entity.Method(typ, "change", func(_ *int, c entity.Ctx, n int) (int, error) {
		if n == 0 {
			c.Delete()
		}
		for range n {
			c.Emit(Sold{1})
		}
		return 0, nil
	})
	return history{t, must(typ.Join(node)), method}
}

func (h history) change(id string, each ...int) {
	for _, n := range each {
		must(h.method(h.t.Context(), h.client, id, n))
	}
}

// want reads after a cursor, and makes the changes when the first event has arrived.
func (h history) want(id string, after int64, want string, changes ...int) {
	h.t.Helper()
	var first, last int64
	var failure error
	for e, err := range projection.Events(h.t.Context(), h.client, id, after) {
		if failure = err; err != nil {
			continue
		}
		if last = e.Seq; first == 0 {
			first = e.Seq
			h.change(id, changes...)
		}
	}
	got := fmt.Sprint(first, "-", last)
	if errors.Is(failure, projection.ErrGap) {
		got += " gap"
	} else {
		check(failure)
	}
	if got != want {
		h.t.Errorf("%s after %d: got %s, want %s", id, after, got, want)
	}
}

func checkGaps(t *testing.T, node *troupe.Node) {
	h := newHistory(t, node, "short", 2)
	h.change("pruned", 10, 1)
	for after, want := range map[int64]string{0: "9-11", 2: "0-0 gap", 7: "0-0 gap", 8: "9-11", 9: "10-11", 11: "0-0", 50: "0-0"} {
		h.want("pruned", after, want)
	}
	wantHTTP(t, node, http.MethodGet, "/journal?type=short&id=pruned&after=2", `"missing":6`)
	wantHTTP(t, node, http.MethodGet, "/journal?type=short&id=pruned&after=11", `{"head":11,"events":[]}`)
	h.want("unknown", 0, "0-0")
	h.want("unknown", 3, "0-0")

	h.change("deleted", 3, 0)
	h.want("deleted", 0, "0-0")
	h.want("deleted", 1, "0-0 gap")
	h.want("deleted", 3, "0-0 gap")
	h.want("deleted", 4, "0-0") // the deletion's own number
	wantHTTP(t, node, http.MethodGet, "/journal?type=short&id=deleted&after=3", `"missing":1`)
	h.change("deleted", 2)
	h.want("deleted", 3, "0-0 gap")
	h.want("deleted", 0, "5-6")
	h.want("deleted", 4, "5-6")
	h.want("deleted", 5, "6-6")

	h = newHistory(t, node, "long", 1500) // more than one page
	for id, tt := range map[string]struct {
		changes []int
		want    string
	}{
		"unchanged": {nil, "1-1200"},
		"extended":  {[]int{10}, "1-1210"},
		"pruned":    {[]int{1400}, "1-1000 gap"},
		"deleted":   {[]int{0}, "1-1000 gap"},
		"recreated": {[]int{0, 1}, "1-1000 gap"},
	} {
		h.change(id, 1200)
		h.want(id, 0, tt.want, tt.changes...)
	}
}
