//go:build full || acceptance

package e2e

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A sealingStore binds the data of each result to its key, as authenticated encryption does.
type sealingStore struct {
	uncleanedStore
	rebuilds bool // it returns only the fields of a result that it knows
	panics   bool
	header   int          // it adds so many bytes for its format instead, and removes them without a check
	reverses bool         // it only reverses the bytes
	unsealed atomic.Int64 // results that it has not written
}

func (s *sealingStore) Commit(ctx context.Context, b driver.Batch) error {
	b.Writes = slices.Clone(b.Writes)
	for i := range b.Writes {
		w := &b.Writes[i]
		w.Results = slices.Clone(w.Results)
		for j, r := range w.Results {
			w.Results[j].Data = append([]byte(r.Key), r.Data...)
			if s.header > 0 {
				w.Results[j].Data = append(bytes.Repeat([]byte{1}, s.header), r.Data...)
			}
			if s.reverses {
				w.Results[j].Data = reversed(r.Data)
			}
		}
	}
	return s.Memory.Commit(ctx, b)
}

func (s *sealingStore) open(r *driver.Result) error {
	if r == nil {
		return nil
	}
	data, sealed := bytes.CutPrefix(r.Data, []byte(r.Key))
	if s.header > 0 && r.Key != "" {
		data, sealed = r.Data[s.header:], true
	}
	if s.reverses {
		data, sealed = reversed(r.Data), true
	}
	if !sealed {
		s.unsealed.Add(1)
		if s.panics {
			panic("slice bounds out of range")
		}
		return errors.New("message authentication failed")
	}
	r.Data = data
	if s.rebuilds {
		*r = driver.Result{Key: r.Key, Data: data}
	}
	return nil
}

func (s *sealingStore) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	found, err := s.Memory.Load(ctx, r, queries)
	for _, h := range found {
		err = errors.Join(err, s.open(h.Result))
	}
	return found, err
}

func (s *sealingStore) Results(ctx context.Context, r driver.TypeID, ids []driver.ResultQuery) ([]driver.Result, error) {
	found, err := s.Memory.Results(ctx, r, ids)
	for i := range found {
		err = errors.Join(err, s.open(&found[i]))
	}
	return found, err
}

func TestAWrapperThatEncryptsResultsRecognizesKeys(t *testing.T) {
	for name, db := range map[string]*sealingStore{
		"in place": {}, "rebuilds": {rebuilds: true}, "panics": {panics: true}, "reverses": {rebuilds: true, reverses: true},
		"header of 1": {header: 1}, "header of 3": {rebuilds: true, header: 3},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(a *app) {
				db.Memory = store.NewMemory()
				a.startOn(db)
				earlier := 0
				payAll := func() {
					for i, key := range []string{"May", "June", "May", "June"} {
						paid, err := a.add(entity.WithKey(a.t.Context(), key), a.App(0), "a", key)
						a.equal([]any{key, paid, err}, []any{key, earlier + i%2 + 1, nil})
					}
				}
				payAll()
				a.skip(10 * time.Minute)
				payAll()
				if n := db.unsealed.Load(); n > 0 {
					a.t.Errorf("the wrapper has got %d results that it has not written", n)
				}
				a.skip(2 * time.Hour)
				if !db.rebuilds { // the others drop Result.Expiry, so their keys last until the cleanup
					earlier = 2
				}
				payAll()
			}, entity.KeyTTL(time.Hour))
		})
	}
}

func reversed(data []byte) []byte {
	data = slices.Clone(data)
	slices.Reverse(data)
	return data
}
