package builds

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
)

const (
	// acceptedKey has an entry of its own, because release 0.12.0 would drop a new field from the catalog.
	acceptedKey = "accepted"
	maxAccepted = 1000 // the latest are kept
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

// History reads all records. given has further IDs that count as accepted.
func (s Store) History(ctx context.Context, given []string) (*History, error) {
	return newLoader(s, allEntries).history(ctx, given)
}
