package coordinator

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A Record is a write to replicated data. Each part replaces one with a lower Term, Coordinator and
// Seq, compared in that order. Nodes are identified by UID.
type Record struct {
	Term        uint64
	Coordinator int64
	Seq         uint64
	Homes       []protocol.Home

	// Succession, if not nil, declares that all allocations are recorded. They remain so for as long
	// as the coordinator is one of these members and each of them records its own.
	Succession []int64
}

// Recorded answers [Output.Record] with what a majority read returned after the write.
type Recorded struct {
	OK          bool
	Term        uint64 // the highest
	Coordinator int64
	Hosts       map[string]int64 // by shard
	HostsTerm   uint64           // the highest term in which one of Hosts was written
	Succession  []int64          // nil unless each of these members records allocations
}

func (Recorded) input() {}

// replication is what one term knows of the record of allocations, which exists with Settings.Replicated.
// The record lets a new coordinator place shards before every host has reported.
//
// The invariant is that a host is told of an allocation only after a majority has it, and a later
// majority read has shown no higher term. A new coordinator writes its term and then reads. So either
// the new coordinator sees the allocation, or the old one sees the term and stops.
type replication struct {
	self    member.ID
	term    uint64
	set     *Settings
	members *members
	regions *regions

	isClaimed  bool                      // the record has this term
	inherited  map[string]int64          // the hosts of shards in earlier terms
	isComplete bool                      // inherited has all allocations of earlier terms
	recorded   map[string]protocol.Epoch // the latest recorded allocation of each shard in this term
	succession []int64                   // as last recorded

	isCurrent bool // nothing has changed since the last write
	seq       uint64
	retryAt   time.Time
}

// markChanged makes the next call of next look for something to write.
func (r *replication) markChanged() { r.isCurrent = false }

func (r *replication) needsWrite() bool { return r.set.Replicated && !r.isCurrent }

// next returns the write that is due, or nil. The first write of a term only claims the record.
func (r *replication) next(now time.Time, shards []*shard) *Record {
	if !r.needsWrite() || now.Before(r.retryAt) {
		return nil
	}
	r.seq++
	r.isCurrent = true
	record := &Record{Term: r.term, Coordinator: r.self.UID, Seq: r.seq}
	if !r.isClaimed {
		return record
	}
	for _, s := range shards {
		if s.phase != unallocated && !r.hasRecorded(s) {
			record.Homes = append(record.Homes, s.home())
		}
	}
	succession := r.possibleSuccessors()
	if r.regions.isRecovered && !slices.Equal(succession, r.succession) {
		record.Succession = succession
	} else if len(record.Homes) == 0 {
		return nil
	}
	return record
}

func (r *replication) possibleSuccessors() (uids []int64) {
	for _, m := range r.members.view.Members {
		if r.members.mayHost(m, r.set.Role) && m.UpNumber != member.NeverUp {
			uids = append(uids, m.UID)
		}
	}
	return uids
}

// failed schedules another attempt.
func (r *replication) failed(now time.Time) {
	r.isCurrent, r.retryAt = false, now.Add(r.set.tickInterval())
}

// rivalIn reports whether an answer shows another coordinator, and returns it if it is a member.
func (r *replication) rivalIn(answer Recorded) (rival member.ID, isSuperseded bool) {
	wasUsedBefore := !r.isClaimed && answer.HostsTerm >= r.term
	if answer.Term == r.term && answer.Coordinator == r.self.UID && !wasUsedBefore {
		return member.ID{}, false
	}
	for _, m := range r.members.view.Members {
		if m.UID == answer.Coordinator {
			return m.ID, true
		}
	}
	return member.ID{}, true
}

// written takes the answer to a successful write, and reports whether it was the claim.
func (r *replication) written(sent *Record, answer Recorded) (wasClaim bool) {
	if !r.isClaimed {
		r.isClaimed, r.isCurrent = true, false
		r.inherited, r.isComplete = answer.Hosts, slices.Contains(answer.Succession, r.self.UID)
		return true
	}
	if sent.Succession != nil {
		r.succession = sent.Succession
	}
	for _, h := range sent.Homes {
		r.recorded[h.Shard] = h.Epoch
	}
	return false
}

// hasRecorded reports whether a shard's allocation may take effect.
func (r *replication) hasRecorded(s *shard) bool {
	return !r.set.Replicated || r.recorded[s.name] == s.epoch
}

// provesVacant reports whether the record proves that no unreported member hosts a shard.
func (r *replication) provesVacant(now time.Time, s *shard) bool {
	uid, wasAllocated := r.inherited[s.name]
	mayHostIt := func(m member.Member) bool { return wasAllocated && m.UID == uid && r.regions.isUnreported(m) }
	return r.isComplete && !r.members.anyMayRun(now, mayHostIt)
}
