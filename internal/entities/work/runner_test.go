package work

import (
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
)

type fakeNode struct{ db *store.Memory }

func (fakeNode) ID() troupe.ID                          { return troupe.ID{UID: 1} }
func (fakeNode) Name() string                           { return "test" }
func (n fakeNode) Store() store.Store                   { return n.db }
func (fakeNode) Log() *slog.Logger                      { return slog.New(slog.DiscardHandler) }
func (fakeNode) Done() <-chan struct{}                  { return nil }
func (fakeNode) Component(_ any, create func() any) any { return create() }

func TestRunnerSchedules(t *testing.T) {
	for name, c := range map[string]struct {
		parallel int
		added    []string
		claims   int
		want     string // the seconds at which each entity's runs began
	}{
		"in parallel":         {2, []string{"a", "b"}, 2, "map[a:[0] b:[0]]"},
		"in order":            {1, []string{"c", "b", "a"}, 1, "map[a:[2] b:[1] c:[0]]"},
		"added while running": {2, []string{"a", "a", "a"}, 1, "map[a:[0 1]]"},
		"again goes last":     {1, []string{"a", "a", "b"}, 1, "map[a:[0 2] b:[1]]"},
		"added while queued":  {1, []string{"a", "b", "b"}, 1, "map[a:[0] b:[1]]"},
		"moved while queued":  {1, []string{"a", "moved", "b"}, 1, "map[a:[0] b:[1]]"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var mu sync.Mutex
				node, began, runs := fakeNode{store.NewMemory()}, time.Now(), map[string][]float64{}
				r := New(Config{
					Node: node, Type: "job", Parallel: c.parallel,
					Locate: func(id string) (troupe.ID, error) {
						if id == "moved" {
							return troupe.ID{UID: 2}, nil
						}
						return node.ID(), nil
					},
					Do: func(run Run) {
						mu.Lock()
						runs[run.ID] = append(runs[run.ID], time.Since(began).Seconds())
						mu.Unlock()
						time.Sleep(time.Second)
					},
				})
				claims := 0
				for _, id := range c.added {
					if r.Add(id) != (Claim{}) {
						claims++
					}
				}
				r.runs.Wait()
				if got := fmt.Sprint(runs); got != c.want || claims != c.claims || len(r.known)+r.running+r.lanes[ordinary].bytes != 0 {
					t.Errorf("runs %s with %d claims, and %v left; want %s with %d", got, claims, r.known, c.want, c.claims)
				}
				r.stop()
				if _, accepted := r.add("late", ordinary); accepted {
					t.Error("a stopped runner accepts work")
				}
			})
		})
	}
}

func TestDeparturesKeepTheLatestNodes(t *testing.T) {
	node := fakeNode{store.NewMemory()}
	for uid := range int64(maxDepartures + 1) {
		if err := newDepartures(node, "job").add(t.Context(), uid); err != nil {
			t.Fatal(err)
		}
	}
	d := newDepartures(node, "job")
	for uid, want := range map[int64]bool{0: false, 1: true, maxDepartures: true, maxDepartures + 1: false} {
		if got := d.has(t.Context(), uid); got != want {
			t.Errorf("has(%d) = %v, want %v", uid, got, want)
		}
	}
	if newDepartures(node, "other").has(t.Context(), 1) {
		t.Error("another type shares the departures")
	}
}
