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

// The owner of a record says who has downed the member.
const (
	byOperator  = "operator"
	byCrashVote = "crash vote"
)

var (
	errDownedByHand   = errors.New("an operator has downed this node")
	errCrashConfirmed = errors.New("a majority has taken this node for crashed, because its address refused their connections")
)

// downRecords records in the store whom an operator or a crash vote has downed, as one lease for each such member.
// The side that remains may have nobody left to down, and then does not request the downing lease.
// Without the record, a downed member behind a partition would win that lease and go on as a second cluster.
type downRecords struct {
	leases store.Leases
	prefix string
}

// record tries until the store has answered, for at most downedTTL.
func (m downRecords) record(ctx context.Context, id member.ID, by string) {
	for end := time.Now().Add(downedTTL); time.Now().Before(end); {
		try, cancel := context.WithTimeout(ctx, leaseTry)
		_, err := m.leases.Acquire(try, m.prefix+id.String(), by, downedTTL)
		cancel()
		if err == nil || store.Refused(err) || !wake.Sleep(ctx, leasePause) {
			return
		}
	}
}

// check returns an error if the member has a record. If that cannot be read, the downing lease alone decides.
func (m downRecords) check(ctx context.Context, id member.ID) error {
	ctx, cancel := context.WithTimeout(ctx, leaseTry)
	defer cancel()
	h, err := m.leases.Holder(ctx, m.prefix+id.String())
	switch {
	case err != nil || h.Owner == "":
		return nil
	case h.Owner == byCrashVote:
		return errCrashConfirmed
	default:
		return errDownedByHand
	}
}
