package manage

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
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store/driver"
)

// projectionOf builds the response for one projection.
func projectionOf(s projection.Status) adminjson.Projection {
	unread := s.Head - s.Position
	return adminjson.Projection{
		Name: s.Name, Type: s.Type, Mode: string(s.Mode), Workers: s.Workers, Generation: s.Generation, Resetting: s.Resetting,
		Events: s.Head, Unread: unread, Progress: 1 - float64(unread)/float64(max(s.Head, 1)), LagSeconds: s.Lag.Seconds(), Failure: s.Failure,
		MissedPruned: s.MissedPruned,
	}
}

// projectionRoutes serves one projection, or all if name is empty.
type projectionRoutes struct {
	node *troupe.Node
	name string
}

func (p projectionRoutes) read(r *http.Request) (any, error) {
	all, err := projection.List(r.Context(), p.node)
	docs := []adminjson.Projection{}
	for _, s := range all {
		if p.name == "" || p.name == s.Name {
			docs = append(docs, undeclaredProjectionsOf(p.node).describe(s))
		}
	}
	switch {
	case err != nil && !errors.Is(err, projection.ErrUnsupported):
		return nil, err
	case p.name == "" && r.URL.Query().Has("failing"):
		return p.failingEvents(r.Context(), docs)
	case p.name == "":
		return map[string][]adminjson.Projection{"projections": docs}, nil
	case len(docs) == 0:
		return nil, projection.ErrNotFound
	}
	return docs[0], nil
}

// failingEvents returns the fields with which Skip passes over the event of each projection's failure.
func (p projectionRoutes) failingEvents(ctx context.Context, all []adminjson.Projection) (map[string]map[string]string, error) {
	db := p.node.Store() // there are no projections otherwise
	events := map[string]map[string]string{}
	for _, s := range slices.DeleteFunc(all, func(s adminjson.Projection) bool { return s.Failure == "" }) {
		offsets, err := db.Offsets(ctx, driver.ProjectionID{Cluster: p.node.Name(), Name: s.Name})
		var pages [][]driver.ShardEvent
		if i := slices.IndexFunc(offsets, func(o driver.Offset) bool { return o.Failure == s.Failure }); i >= 0 {
			pages, err = db.ReadEvents(ctx, driver.TypeID{Cluster: p.node.Name(), Type: s.Type}, offsets[i:i+1], 1)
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

func (p projectionRoutes) change(r *http.Request) (any, error) {
	ctx := r.Context()
	joined, err := projection.Find(p.node, p.name)
	switch operation := strings.ToLower(r.PostForm.Get("operation")); {
	case operation == "retire":
		err = projection.Retire(ctx, p.node, p.name)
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
			return nil, withStatus(http.StatusBadRequest, "Skip needs the entity and the seq of the failing event")
		}
		err = joined.Skip(ctx, r.PostForm.Get("entity"), seq)
	default:
		err = notSupported("Pause, Resume, Rebuild, Skip or Retire")
	}
	if err != nil {
		return nil, err
	}
	return p.read(r)
}
