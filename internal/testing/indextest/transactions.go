package indextest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// A station is an entity that a transaction passes through. Its index lists it under the trip that it is serving.
type station struct {
	Trip string
	Log  []string
}

// A trip is the rest of a transaction's route. Each station calls the next, and reports to the trip's log before and after.
type trip struct {
	Name  string
	Route []string
}

type railway struct {
	stations *entity.Type[station]
	byTrip   *entity.Index[station, entity.None]
	visit    entity.Op[station, trip, []string]
	report   entity.Op[station, string, entity.None]
	log      entity.ViewOp[station, entity.None, []string]
}

func newRailway() *railway {
	r := &railway{stations: entity.Stored[station]("station", entity.UncheckedFind())}
	r.byTrip = entity.NewIndex(r.stations, "trip", func(s *station) ([]entity.IndexKey, entity.None) {
		return []entity.IndexKey{{s.Trip}}, entity.None{}
	})
	r.visit = entity.Transaction(r.stations, "visit", r.serve)
	r.report = entity.Method(r.stations, "report", func(s *station, _ entity.Ctx, line string) (entity.None, error) {
		s.Log = append(s.Log, line)
		return entity.None{}, nil
	})
	r.log = entity.View(r.stations, "log", func(s *station, _ entity.None) ([]string, error) { return s.Log, nil })
	return r
}

// serve returns the stations that the last one finds under the trip.
func (r *railway) serve(s *station, c entity.Ctx, t trip) (found []string, err error) {
	all := r.stations.On(c)
	s.Trip = t.Name
	arrival := r.report.Send(c, all, t.Name, "+"+c.ID())
	if len(t.Route) > 0 {
		found, err = r.visit(c, all, t.Route[0], trip{t.Name, t.Route[1:]})
	} else {
		for e, failure := range r.byTrip.Find(c, all, entity.IndexQuery{Prefix: entity.IndexKey{t.Name}}) {
			found, err = append(found, e.ID), failure
		}
	}
	departure := r.report.Send(c, all, t.Name, "-"+c.ID())
	return found, cmp.Or(arrival, err, departure)
}

// RunNestedCalls checks that the methods of a transaction act as one sequence: a Find sees the changes that its
// callers have made so far, and messages arrive in the order in which they were sent.
func RunNestedCalls(t *testing.T, db store.Store) {
	r := newRailway()
	join := func(n *troupe.Node) (*entity.Client[station], error) {
		return r.stations.Join(n, entity.Sharding{Shards: 6})
	}
	client := troupetest.New(t, nodes, join, func(_ int, c *troupe.Config) { c.Name, c.Store = "nested", db }).App(0)
	for _, err := range r.byTrip.Find(t.Context(), client, entity.IndexQuery{}) { // waits for the first build
		t.Fatalf("Find in an empty index: %v", err)
	}
	var trips sync.WaitGroup
	for _, route := range []string{"a b", "e d c", "g i f h"} {
		trips.Go(func() { r.check(t, client, route) })
	}
	trips.Wait()
}

func (r *railway) check(t *testing.T, client *entity.Client[station], route string) {
	ids := strings.Fields(route)
	found, err := r.visit(t.Context(), client, ids[0], trip{route, ids[1:]})
	if want := slices.Sorted(slices.Values(ids)); err != nil || !slices.Equal(found, want) {
		t.Errorf("route %q: the last station found %v, %v; want %v", route, found, err, want)
	}
	var got, want []string
	for _, id := range slices.Backward(ids) {
		want = slices.Concat([]string{"+" + id}, want, []string{"-" + id})
	}
	for began := time.Now(); err == nil && len(got) < len(want) && time.Since(began) < patience; time.Sleep(20 * time.Millisecond) {
		got, err = r.log(t.Context(), client, route, entity.None{})
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("route %q: the messages arrived as %v, %v; want %v", route, got, err, want)
	}
}
