package workflow_test

import (
	"context"
	"slices"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A plainStore saves its callers no request: it fills in no receipt, and reads no result with an entity.
type plainStore struct{ *store.Memory }

func (plainStore) Capabilities() driver.Capabilities { return driver.Capabilities{KeepsKeys: true} }

func (s plainStore) Commit(ctx context.Context, b driver.Batch) error {
	b.Writes = slices.Clone(b.Writes)
	for i := range b.Writes {
		mail := &b.Writes[i].Mail
		mail.Outbox = slices.Clone(mail.Outbox)
		for j := range mail.Outbox {
			mail.Outbox[j].Receipt = nil
		}
	}
	return s.Memory.Commit(ctx, b)
}

func (s plainStore) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	found, err := s.Memory.Load(ctx, r, queries)
	for i := range found {
		found[i].Result = nil
	}
	return found, err
}
