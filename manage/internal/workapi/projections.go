package workapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/manage/internal/report"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store/driver"
)

// Projections serves the projections in the store.
type Projections struct{ Node *troupe.Node }

// Read returns the projection in the path, or all if the path names none.
func (p Projections) Read(r *http.Request) (any, error) {
	name := web.Wildcard(r, "name")
	all, err := projection.List(r.Context(), p.Node)
	docs := []adminjson.Projection{}
	for _, s := range all {
		if name == "" || name == s.Name {
			docs = append(docs, report.UndeclaredProjectionsOf(p.Node).Describe(s))
		}
	}
	switch {
	case err != nil && !errors.Is(err, projection.ErrUnsupported):
		return nil, err
	case name == "" && r.URL.Query().Has("failing"):
		return p.failingEvents(r.Context(), docs)
	case name == "":
		return map[string][]adminjson.Projection{"projections": docs}, nil
	case len(docs) == 0:
		return nil, projection.ErrNotFound
	}
	return docs[0], nil
}

// failingEvents returns the fields with which Skip passes over the event of each projection's failure.
func (p Projections) failingEvents(ctx context.Context, all []adminjson.Projection) (map[string]map[string]string, error) {
	db := p.Node.Store() // there are no projections otherwise
	events := map[string]map[string]string{}
	for _, s := range slices.DeleteFunc(all, func(s adminjson.Projection) bool { return s.Failure == "" }) {
		offsets, err := db.Offsets(ctx, driver.ProjectionID{Cluster: p.Node.Name(), Name: s.Name})
		var pages [][]driver.ShardEvent
		if i := slices.IndexFunc(offsets, func(o driver.Offset) bool { return o.Failure == s.Failure }); i >= 0 {
			pages, err = db.ReadEvents(ctx, driver.TypeID{Cluster: p.Node.Name(), Type: s.Type}, offsets[i:i+1], 1)
		}
		if err != nil {
			return nil, err
		}
		for _, e := range slices.Concat(pages...) {
			events[s.Name] = map[string]string{"entity": fmt.Sprintf("%.80s", e.Entity), "seq": fmt.Sprint(e.Seq)}
		}
	}
	return events, nil
}

// Change applies the operation in the form, and returns the projection's new status. Retire needs
// no joined projection, because it is meant for one that the code no longer has.
func (p Projections) Change(r *http.Request) (any, error) {
	ctx, name := r.Context(), web.Wildcard(r, "name")
	joined, err := projection.Find(p.Node, name)
	switch operation := strings.ToLower(r.PostForm.Get("operation")); {
	case operation == "retire":
		err = projection.Retire(ctx, p.Node, name)
	case err != nil:
	case operation == "pause":
		err = joined.Pause(ctx)
	case operation == "resume":
		err = joined.Resume(ctx)
	case operation == "rebuild":
		err = joined.Rebuild(ctx)
	case operation == "skip":
		seq, invalid := strconv.ParseInt(strings.TrimSpace(r.PostForm.Get("seq")), 10, 64)
		if invalid != nil {
			return nil, web.WithStatus(http.StatusBadRequest, "Skip needs the entity and the seq of the failing event")
		}
		err = joined.Skip(ctx, r.PostForm.Get("entity"), seq)
	default:
		err = web.NotSupported("Pause, Resume, Rebuild, Skip or Retire")
	}
	if err != nil {
		return nil, err
	}
	return p.Read(r)
}
