package manage

import (
	"log/slog"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/manage/internal/web"
)

func fileText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// listedRoutes returns the routes that pattern finds in a file, each as "METHOD /path", in order.
func listedRoutes(t *testing.T, file, pattern string) (routes []string) {
	t.Helper()
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(fileText(t, file), -1) {
		routes = append(routes, m[1]+" "+m[2])
	}
	slices.Sort(routes)
	return slices.Compact(routes)
}

func routesOfTheManual(t *testing.T) []string {
	t.Helper()
	return listedRoutes(t, "../docs/reference/management-api.md", "(?m)^\\| `([A-Z]+) (/[^?`]*)")
}

// wholeRouter returns the router of a real node, which has all routes.
func wholeRouter(t *testing.T, o Options) *web.Router {
	t.Helper()
	n, err := troupe.Start(t.Context(), troupe.Config{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Kill)
	o.Level, o.Metrics = new(slog.LevelVar), http.NotFoundHandler()
	h, err := Handler(n, o)
	if err != nil {
		t.Fatal(err)
	}
	return h.(*web.Router)
}

func TestTheManualListsExactlyTheRoutesOfTheTable(t *testing.T) {
	partsOfTheDashboard := []string{"", "/", "/ui", "/ui/{file...}"}
	var served []string
	for _, r := range wholeRouter(t, Options{}).Routes() {
		if !slices.Contains(partsOfTheDashboard, r.Pattern) {
			served = append(served, r.Method+" "+strings.NewReplacer("/?", "", "...", "").Replace(r.Pattern))
		}
	}
	slices.Sort(served)
	if listed := routesOfTheManual(t); !slices.Equal(listed, served) {
		t.Errorf("the manual lists\n%q\nand the table has\n%q", listed, served)
	}
}

func TestTheManualAndThePackageCommentListTheSameRoutes(t *testing.T) {
	manual, comment := routesOfTheManual(t), listedRoutes(t, "doc.go", `(?m)^//\t([A-Z]+) +(/[^?\s]*)`)
	if !slices.Equal(manual, comment) {
		t.Errorf("the manual lists\n%q\nand doc.go\n%q", manual, comment)
	}
}

// The lists are those of the manual. A route that gets another access must be moved here on purpose.
func TestOnlyTheDocumentedRoutesArePublicOrShowStoredData(t *testing.T) {
	want := map[web.Access][]string{
		web.Public:        {"", "/", "/alive", "/metrics", "/ready", "/startup", "/ui", "/ui/", "/ui/{file...}"},
		web.Data:          {"/actions", "/entities", "/entity", "/entity/state", "/indexes/entries", "/journal"},
		web.OptionalData:  {"/tasks", "/workflows/{name}/items", "/workflows/{name}/run"},
		web.OptionalToken: {"/dead-letters", "/dead-letters/groups", "/dead-letters/{id}"},
		web.Repair:        {"/entity", "/entity/state"},
		web.Call:          {"/call", "/call/as"},
	}
	got := map[web.Access][]string{}
	for _, r := range wholeRouter(t, Options{}).Routes() {
		got[r.Access] = append(got[r.Access], r.Pattern)
	}
	for access, patterns := range want {
		slices.Sort(got[access])
		if !slices.Equal(got[access], patterns) {
			t.Errorf("access %d: got %q, want %q", access, got[access], patterns)
		}
	}
}
