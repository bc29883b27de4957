package builds

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/store"
)

const (
	// acceptedKey has an entry of its own, because release 0.12.0 would drop a new field from the catalog.
	acceptedKey = "accepted"
	maxAccepted = 1000 // the latest are kept
	maxLoads    = 16   // of builds at once
)

var validID = regexp.MustCompile(`^[0-9a-f]{8}$`)

// An acceptance is an operator's consent to a finding. Its JSON form is stored.
type acceptance struct {
	ID string `json:"id"`
	// LastStart is the latest start in the catalog at that moment. It shows which builds have started since.
	LastStart time.Time `json:"lastStart"`
}

// Accept stores that a finding is accepted.
func (s Store) Accept(ctx context.Context, id string) error {
	if !validID.MatchString(id) {
		return fmt.Errorf("%w: the ID of a finding has 8 hexadecimal digits, as in 2b4b74ca", store.ErrBadArgument)
	}
	for {
		err := s.addAcceptance(ctx, id)
		if !errors.Is(err, store.ErrConflict) || ctx.Err() != nil {
			return err
		}
	}
}

func (s Store) addAcceptance(ctx context.Context, id string) error {
	v, err := s.View(ctx)
	if err != nil {
		return err
	}
	all, revision, err := s.acceptances(ctx)
	if err != nil {
		return err
	}
	added := acceptance{ID: id}
	for _, e := range v.Entries {
		if e.Started.After(added.LastStart) {
			added.LastStart = e.Started
		}
	}
	all = append(slices.DeleteFunc(all, func(a acceptance) bool { return a.ID == id }), added)
	data, _ := json.Marshal(all[max(len(all)-maxAccepted, 0):]) // it has only strings and present times
	_, err = s.DB.Put(ctx, s.tenure(), acceptedKey, revision, data)
	return err
}

// acceptances takes a damaged list for an empty one.
func (s Store) acceptances(ctx context.Context) (all []acceptance, _ store.Revision, _ error) {
	e, err := s.DB.Get(ctx, s.tenure().Shard, acceptedKey)
	if err != nil || json.Unmarshal(e.Value, &all) != nil {
		return nil, e.Revision, err
	}
	return all, e.Revision, nil
}

// History reads all records. given has further IDs that count as accepted. It takes the builds that it can from an earlier
// result, which may be nil.
func (s Store) History(ctx context.Context, given []string, earlier *History) (_ *History, err error) {
	h := &History{builds: map[string]*Build{}, given: given}
	if h.View, err = s.View(ctx); err != nil {
		return nil, err
	}
	if h.accepted, _, err = s.acceptances(ctx); err != nil {
		return nil, err
	}
	var missing []string
	for _, e := range h.Entries {
		if earlier != nil && earlier.builds[e.ID] != nil {
			h.builds[e.ID] = earlier.builds[e.ID]
		} else {
			missing = append(missing, e.ID)
		}
	}
	shared := map[string]Type{}
	for ids := range slices.Chunk(missing, maxLoads) {
		loaded, err := s.loadAll(ctx, ids)
		if err != nil {
			return nil, err
		}
		for i, b := range loaded {
			h.builds[ids[i]] = b.reduced(shared)
		}
	}
	return h, nil
}

func (s Store) loadAll(ctx context.Context, ids []string) ([]*Build, error) {
	loaded, failures := make([]*Build, len(ids)), make([]error, len(ids))
	var loads sync.WaitGroup
	for i, id := range ids {
		loads.Go(func() { loaded[i], failures[i] = s.Load(ctx, id) })
	}
	loads.Wait()
	if i := slices.IndexFunc(failures, func(err error) bool { return err != nil }); i >= 0 {
		return nil, failures[i]
	}
	return loaded, nil
}

// reduced leaves out the forms of calls, pushes and indexes, and shares the types that earlier builds have too. A node
// keeps up to 200 builds in memory, most of whose types are equal. b may be nil.
func (b *Build) reduced(shared map[string]Type) *Build {
	if b == nil {
		return nil
	}
	for name, t := range b.Types {
		t.Results, t.Pushes, t.Indexes = nil, nil, nil
		for method := range t.Arguments {
			t.Arguments[method] = nil
		}
		hash := (&Build{Types: map[string]Type{name: t}}).ID()
		if _, isKnown := shared[hash]; !isKnown {
			shared[hash] = t
		}
		b.Types[name] = shared[hash]
	}
	return b
}
