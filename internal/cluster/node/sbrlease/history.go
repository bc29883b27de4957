package sbrlease

import (
	"errors"
	"sync"

	"github.com/troupe-go/troupe/store"
)

var errOtherSideWon = errors.New("another side has held the downing lease since the split")

// A leaseHistory reports whether another side has won the downing lease. After a long outage a grant
// alone proves nothing, because the winner's lease may have expired. The token counts the holders,
// so it is compared with one from before the split. An outdated token errs towards downing.
type leaseHistory struct {
	mu       sync.Mutex
	accepted store.Token // no holder up to this one has downed this node
	last     store.Token // observed most recently
}

// observe records the lease as read while all members were reachable. A current holder must be
// observed twice: it may have noticed a split before this node.
func (l *leaseHistory) observe(h store.Holding) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if h.Owner == "" || h.Token == l.last {
		l.accepted = max(l.accepted, h.Token)
	}
	l.last = h.Token
}

// accept records a token with which this node won.
func (l *leaseHistory) accept(t store.Token) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.accepted = max(l.accepted, t)
}

// check returns errOtherSideWon if anyone but owner may have acquired the lease since the split.
func (l *leaseHistory) check(h store.Holding, owner string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if h.Token <= l.accepted || h.Owner == owner && h.Token == l.accepted+1 {
		return nil
	}
	return errOtherSideWon
}
