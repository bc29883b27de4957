package manage

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/projection"
)

// Projection is one element of the response to GET /projections.
type Projection struct {
	Name       string  `json:"name"`
	Type       string  `json:"type"`
	Mode       string  `json:"mode"` // running, paused, retired, or undeclared if no member has joined it
	Workers    int     `json:"workers"`
	Generation int64   `json:"generation"` // one more than the number of rebuilds
	Resetting  bool    `json:"resetting"`
	Events     int64   `json:"events"`
	Unread     int64   `json:"unread"`
	Progress   float64 `json:"progress"`   // from 0 to 1
	LagSeconds float64 `json:"lagSeconds"` // the age of the oldest unread event
	Failure    string  `json:"failure,omitempty"`
}

// ProjectionOf builds the response for one projection.
func ProjectionOf(s projection.Status) Projection {
	unread := s.Head - s.Position
	return Projection{
		Name: s.Name, Type: s.Type, Mode: string(s.Mode), Workers: s.Workers, Generation: s.Generation, Resetting: s.Resetting,
		Events: s.Head, Unread: unread, Progress: 1 - float64(unread)/float64(max(s.Head, 1)), LagSeconds: s.Lag.Seconds(), Failure: s.Failure,
	}
}

// projectionRoutes serves one projection, or all if name is empty.
type projectionRoutes struct {
	node *troupe.Node
	name string
}

func routeProjections(n node, name string) target {
	node, ok := n.(*troupe.Node)
	switch p := (projectionRoutes{node, name}); {
	case !ok:
		return target{}
	case name == "":
		return target{read: p.read}
	default:
		return target{read: p.read, writes: map[string]func(http.ResponseWriter, *http.Request){http.MethodPut: p.change}}
	}
}

func projectionWaits(n node) []troupe.Wait {
	if node, ok := n.(*troupe.Node); ok {
		return undeclaredProjectionsOf(node).explain(projection.Waits(node))
	}
	return nil
}

func (p projectionRoutes) read(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	all, err := projection.List(ctx, p.node)
	docs := []Projection{}
	for _, s := range all {
		if p.name == "" || p.name == s.Name {
			docs = append(docs, undeclaredProjectionsOf(p.node).describe(s))
		}
	}
	switch {
	case err != nil && !errors.Is(err, projection.ErrUnsupported):
		writeMessage(w, http.StatusServiceUnavailable, err.Error())
	case p.name == "":
		writeJSON(w, http.StatusOK, map[string][]Projection{"projections": docs})
	case len(docs) == 0:
		writeMessage(w, http.StatusNotFound, projection.ErrNotFound.Error())
	default:
		writeJSON(w, http.StatusOK, docs[0])
	}
}

func (p projectionRoutes) change(w http.ResponseWriter, r *http.Request) {
	form, ok := readForm(w, r)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	joined, err := projection.Find(p.node, p.name)
	switch operation := strings.ToLower(form("operation")); {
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
		seq, invalid := strconv.ParseInt(strings.TrimSpace(form("seq")), 10, 64)
		if invalid != nil {
			writeMessage(w, http.StatusBadRequest, "Skip needs the entity and the seq of the failing event")
			return
		}
		err = joined.Skip(ctx, form("entity"), seq)
	default:
		notSupported(w, "Pause, Resume, Rebuild, Skip or Retire")
		return
	}
	switch {
	case err == nil:
		p.read(w, r)
	case errors.Is(err, projection.ErrNotFound), errors.Is(err, projection.ErrUnsupported):
		writeMessage(w, http.StatusNotFound, err.Error())
	case errors.Is(err, projection.ErrNoRebuild):
		writeMessage(w, http.StatusConflict, err.Error())
	default:
		writeMessage(w, http.StatusServiceUnavailable, err.Error())
	}
}
