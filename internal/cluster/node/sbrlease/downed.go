package sbrlease

import (
	"context"
	"errors"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store"
)

// downedTTL outlasts the time that a partitioned member takes to request the downing lease.
const downedTTL = 10 * time.Minute

var errDownedByHand = errors.New("an operator has downed this node")

// manualDowns records in the store whom an operator has downed, as one lease for each such member. The side
// that the operator has kept may have nobody left to down, and then does not request the downing lease.
// Without the record, a downed member behind a partition would win that lease and go on as a second cluster.
type manualDowns struct {
	leases store.Leases
	prefix string
}

// record tries until the store has answered, for at most downedTTL.
func (m manualDowns) record(ctx context.Context, id member.ID) {
	for end := time.Now().Add(downedTTL); time.Now().Before(end); {
		try, cancel := context.WithTimeout(ctx, leaseTry)
		_, err := m.leases.Acquire(try, m.prefix+id.String(), "operator", downedTTL)
		cancel()
		if err == nil || store.Refused(err) || !wake.Sleep(ctx, leasePause) {
			return
		}
	}
}

// check returns errDownedByHand if the member has a record. If that cannot be read, the downing lease alone decides.
func (m manualDowns) check(ctx context.Context, id member.ID) error {
	ctx, cancel := context.WithTimeout(ctx, leaseTry)
	defer cancel()
	if h, err := m.leases.Holder(ctx, m.prefix+id.String()); err == nil && h.Owner != "" {
		return errDownedByHand
	}
	return nil
}
