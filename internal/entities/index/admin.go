package index

import (
	"context"
	"errors"
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// Errors of an operator's request.
const (
	ErrUnknown  = actor.Error("no such index")
	ErrDeclared = actor.Error("the index is still declared")
)

// A Status describes a stored index to an operator.
type Status struct {
	Type     string   `json:"type"`
	Name     string   `json:"name"`
	Unique   bool     `json:"unique"`
	State    string   `json:"state"` // ready, building, rebuilding, undeclared or dropping
	Progress string   `json:"progress,omitempty"`
	Failures []string `json:"failures,omitempty"`
}

// A Listing is the response to GET /indexes.
type Listing struct {
	Indexes []Status `json:"indexes"`
}

// Matches is the response to GET /indexes/entries.
type Matches struct {
	Entries []Match `json:"entries"`
	Next    string  `json:"next,omitempty"`
}

// A Match shows an entry to an operator. Key and Value are JSON texts, because a browser would round 64-bit integers.
type Match struct {
	ID      string `json:"id"`
	QueryID string `json:"queryId"`
	Key     string `json:"key"`
	Value   string `json:"value"`
}

// Dropped is the response to DELETE /indexes.
type Dropped struct {
	Done bool `json:"done"`
}

func catalogOf(n *troupe.Node, typ string) catalog {
	return newCatalog(n.Store(), driver.TypeID{Cluster: n.Name(), Type: typ})
}

// List returns the stored indexes of the types that a node has joined.
func List(ctx context.Context, n *troupe.Node) ([]Status, error) {
	var types []string
	for typ := range hostsOf(n.Component).Range {
		types = append(types, typ.(string))
	}
	sorting.Ascending(types)
	all := []Status{}
	for _, typ := range types {
		records, err := catalogOf(n, typ).list(ctx)
		if err != nil {
			return nil, err
		}
		for i := range records {
			all = append(all, statusOf(typ, &records[i], n.View()))
		}
	}
	return all, nil
}

func statusOf(typ string, s *stored, v *troupe.View) Status {
	status := Status{Type: typ, Name: s.name, Unique: s.Unique, State: string(s.Phase)}
	switch {
	case s.Phase == phaseDropping:
		return status
	case len(declaring(v, s.Declarers)) == 0:
		status.State = "undeclared"
		return status
	case !s.built:
		status.State = "building"
	case s.Phase != phaseReady || s.Version == mixedVersions:
		status.State = "rebuilding"
	}
	if s.Version == mixedVersions {
		s.Stalled = "it starts again when all members have the same StateName and Upcast options"
	}
	status.Progress, status.Failures = s.describe(), s.problems()
	return status
}

func existing(ctx context.Context, n *troupe.Node, typ, name string) (s stored, err error) {
	if n.Store() != nil {
		s, err = catalogOf(n, typ).get(ctx, name)
	}
	if err == nil && !s.exists {
		err = fmt.Errorf("%w: %.100q of %.100q", ErrUnknown, name, typ)
	}
	return s, err
}

// Rebuild starts a new build of an index. The old entries serve meanwhile.
func Rebuild(ctx context.Context, n *troupe.Node, typ, name string) error {
	if r := HostOf(n.Component, typ).Reader(name); r != nil {
		name = r.storedName()
	}
	_, err := existing(ctx, n, typ, name)
	if err != nil {
		return err
	}
	err = catalogOf(n, typ).update(ctx, name, func(r *record) { r.restart(time.Now()) })
	if h := HostOf(n.Component, typ); h != nil {
		h.wake()
	}
	return err
}

// Drop deletes an index that no member declares. It works for about a second, and reports whether it is done.
func Drop(ctx context.Context, n *troupe.Node, typ, name string) (done bool, err error) {
	for began := time.Now(); !done && time.Since(began) < time.Second; {
		done, err = dropPart(ctx, n, typ, name)
		if err != nil && !errors.Is(err, store.ErrConflict) {
			return false, err
		}
	}
	return done, nil
}

// dropPart deletes rows only while the record says so, which keeps a new deployment from building the index.
func dropPart(ctx context.Context, n *troupe.Node, typ, name string) (done bool, err error) {
	records := catalogOf(n, typ)
	s, err := existing(ctx, n, typ, name)
	if err != nil {
		return false, err
	}
	if s.Phase != phaseDropping {
		if nodes := declaring(n.View(), s.Declarers); len(nodes) > 0 {
			return false, fmt.Errorf("%w, by %v: deploy code without it first", ErrDeclared, nodes[0].Address)
		}
		s.progress = progress{Phase: phaseDropping, Since: time.Now()}
		return false, records.put(ctx, s)
	}
	done, err = n.Store().DropIndex(ctx, driver.TypeID{Cluster: n.Name(), Type: typ}, name, driver.MaxPage)
	if err != nil || !done {
		return false, err
	}
	_, err = n.Store().Delete(ctx, records.tenure, name, s.revision)
	return err == nil, err
}
