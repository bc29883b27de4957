package txn

import (
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
)

// lockWaits lists the locks that have been held the longest.
func (s *Service) lockWaits() (all []troupe.Wait) {
	held := s.Locks.oldLocks()
	for _, l := range held[:min(len(held), maxReported)] {
		all = append(all, s.describeLock(l))
	}
	return all
}

// entityWaits lists an entity's old lock, and the obstacle of its own transactions.
func (s *Service) entityWaits(typ, id string) (all []troupe.Wait) {
	k := Key{Type: typ, ID: id}
	for _, l := range s.Locks.oldLocks() {
		if l.id.key == k {
			all = append(all, s.describeLock(l))
		}
	}
	return append(all, s.yielding.waitsOf(k)...)
}

// describeLock takes a lock that has been granted. The initiator's node also knows what the holder waits for.
func (s *Service) describeLock(l *Lock) troupe.Wait {
	why := fmt.Sprintf("%s is locked by %s", describe(l.id.key), l.Name)
	if x := s.running(l.id.execution); x != nil {
		why += x.describeWait()
	}
	return waitAt(l.id.key, l.granted, why, "")
}

// describeWait returns a clause that follows the transaction's name, or "".
func (x *Execution) describeWait() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.closed:
		return ", which waits for its commit"
	case len(x.root.running) > 0:
		return ", which waits for " + describe(x.root.innermost().entity)
	case len(x.members) > 0:
		return ", whose method is slow, or has called one of its locked entities without its Ctx"
	}
	return ""
}

func waitAt(k Key, since time.Time, why, act string) troupe.Wait {
	w := troupe.Wait{What: waitKind, Since: since, Why: why, Act: act}
	w.About.Type, w.About.ID = k.Type, k.ID
	return w
}
