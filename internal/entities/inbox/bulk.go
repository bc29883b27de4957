package inbox

import (
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

const (
	bulkLanes = 4 // entities whose dead letters are changed at once
	bulkPage  = 50
	bulkTime  = time.Second // after which a call begins no further page
)

// A Bulk retries or discards the dead letters that match all of its filters that are not empty.
type Bulk struct {
	Type, Entity  string
	Error         string // a part of its text
	After, Until  int64  // IDs; Until is that of the newest dead letter if it is 0, and -1 selects none
	Retry, DryRun bool

	Also func(*driver.Message) bool // a further filter, or nil
}

// A BulkResult says how far a [Bulk] has come. The management API sends it.
type BulkResult struct {
	Done      int   `json:"done"`
	Cancelled int   `json:"cancelled"`      // reminders that a retry has discarded
	Kept      int   `json:"kept"`           // reminders that may have been cancelled, and messages that may be repeats
	Until     int64 `json:"until"`          // keeps a message that fails again from being retried twice
	Next      int64 `json:"next,omitempty"` // the After of the next call; 0 at the end
}

// Add adds the counts of another result.
func (r *BulkResult) Add(o BulkResult) {
	r.Done, r.Cancelled, r.Kept = r.Done+o.Done, r.Cancelled+o.Cancelled, r.Kept+o.Kept
}

func (b *Bulk) matches(m *driver.Message) bool {
	recipient := cmp.Or(b.Type, m.Type) == m.Type && cmp.Or(b.Entity, m.Entity) == m.Entity
	if b.Also != nil && !b.Also(m) {
		return false
	}
	return recipient && m.ID <= b.Until && strings.Contains(LastError(m), b.Error) && !isRequest(m)
}

// RemoveMany does the next part of a Bulk. It keeps the order of each entity's dead letters, also if it fails and is
// repeated. s may be nil.
func (s *Service) RemoveMany(ctx context.Context, b Bulk) (r BulkResult, err error) {
	if s == nil {
		return r, nil
	}
	if b.Until == 0 {
		b.Until, err = s.newestDeadLetter(ctx)
	}
	r.Until, r.Next = b.Until, b.After
	for began := time.Now(); err == nil && time.Since(began) < bulkTime; {
		var page []driver.Message
		page, err = s.db.DeadLetters(ctx, s.cluster, r.Next, bulkPage)
		if err != nil || len(page) == 0 || page[0].ID > b.Until {
			r.Next = 0
			break
		}
		err = s.removePage(ctx, &b, page, &r)
		r.Next = page[len(page)-1].ID
	}
	return r, err
}

// newestDeadLetter returns the highest ID, or -1. A store lists only forwards, so it doubles a step and then halves it.
func (s *Service) newestDeadLetter(ctx context.Context) (id int64, _ error) {
	for step, rising := int64(1), true; step > 0; {
		page, err := s.db.DeadLetters(ctx, s.cluster, id+step-1, 1)
		if err != nil {
			return 0, err
		}
		if len(page) > 0 {
			id = page[0].ID
		}
		rising = rising && len(page) > 0
		if rising {
			step *= 2
		} else {
			step /= 2
		}
	}
	return cmp.Or(id, -1), nil
}

func (s *Service) removePage(ctx context.Context, b *Bulk, page []driver.Message, total *BulkResult) error {
	var results [bulkLanes]BulkResult
	var errs [bulkLanes]error
	var lanes sync.WaitGroup
	for lane := range uint32(bulkLanes) {
		lanes.Go(func() {
			for _, m := range page {
				if errs[lane] == nil && crc32.ChecksumIEEE([]byte(m.Entity))%bulkLanes == lane && b.matches(&m) {
					errs[lane] = s.removeCounted(ctx, b, m, &results[lane])
				}
			}
		})
	}
	lanes.Wait()
	for _, r := range results {
		total.Add(r)
	}
	return cmp.Or(errs[:]...)
}

func (s *Service) removeCounted(ctx context.Context, b *Bulk, dead driver.Message, r *BulkResult) error {
	l, err := s.examine(ctx, dead)
	switch {
	case err != nil:
	case b.Retry && l.Reminder != "" && !l.tracked() && !l.cancelled(), b.Retry && hasAmbiguousKey(&dead):
		r.Kept++
		return nil
	case !b.DryRun:
		err = s.remove(ctx, l, b.Retry)
	case b.Retry && l.cancelled():
		err = ErrNoReminder
	}
	switch {
	case err == nil:
		r.Done++
	case errors.Is(err, ErrNoReminder):
		r.Cancelled++
	case !errors.Is(err, ErrNoDeadLetter):
		return err
	}
	return nil
}
