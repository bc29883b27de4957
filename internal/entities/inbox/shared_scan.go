package inbox

import (
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/store/driver"
)

// A node that has scanned the timed messages sends each younger member those of its entities, and
// then a summary. A member with a recent summary leaves the timed messages out of its own scan. So
// the oldest node soon scans for all, without an election, and a member that hears nothing scans for
// itself before any message is late.
const (
	shareFrom      = 4        // members; fewer each scan for themselves
	maxSharedBytes = 16 << 20 // of one scan, for all members together
	checkEvery     = 10 * time.Second
	wakeUpBytes    = 48 // at most, without its strings
)

// A wakeUp names the recipient of a timed message.
type wakeUp struct {
	Type   string
	Entity []byte
	Due    int64
}

func (w wakeUp) size() int { return wakeUpBytes + len(w.Type) + len(w.Entity) }

// A scanSummary describes the timed messages of one scan.
type scanSummary struct {
	At      int64                   // when the scan began
	First   int64                   // no message was due earlier; at most At
	Overdue map[string]timedBacklog // by type
}

// A timedBacklog is the part of a [Status] that timed messages make up.
type timedBacklog struct {
	Pending int
	Oldest  int64
	Entity  []byte
}

// covers reports whether the scan has seen the messages that are due until the next one after at.
// s may be nil.
func (s *scanSummary) covers(at int64) bool {
	return s != nil && time.UnixMicro(at).Sub(time.UnixMicro(s.At)).Abs() < lookahead-scanEvery
}

// needsCheck reports whether a member should scan for itself, given when it last did. A message
// may be long overdue because the other node takes the wrong member for its owner.
func (s *scanSummary) needsCheck(last, at int64) bool {
	return at-max(last, s.First) > checkEvery.Microseconds()
}

// A sharedScan collects what one scan has found for the other members.
type sharedScan struct {
	link    *link
	members []troupe.ID
	wakeUps map[troupe.ID][]wakeUp // by owner; all members get those under the zero ID
	bytes   int
	summary scanSummary
}

// followersOf returns the members with which a node shares its scans.
func followersOf(view *troupe.View) []troupe.ID {
	self, isMember := view.SelfMember()
	if !isMember || self.Status != troupe.Up || len(view.Members) < shareFrom {
		return nil
	}
	return member.SelectIDs(view.Members, func(m troupe.Member) bool {
		return m.DataCenter == self.DataCenter && self.CompareAge(m) < 0 && view.Reachable(m.ID)
	})
}

// add takes a message of the scan. isHosted is false if no member has its type.
func (s *sharedScan) add(m driver.Message, isHosted bool) {
	if m.Due == 0 || len(s.members) == 0 {
		return
	}
	s.summary.add(m)
	if !isHosted {
		return
	}
	var owner troupe.ID
	if q := s.link.service.queue(m.Type); q != nil {
		owner, _ = q.host.Locate(m.Entity) // an invalid ID has no owner
	}
	w, copies := wakeUp{m.Type, []byte(m.Entity), m.Due}, 1
	if owner.IsZero() {
		copies = len(s.members)
	}
	s.wakeUps[owner] = append(s.wakeUps[owner], w)
	s.bytes += copies * w.size()
	if s.bytes > maxSharedBytes {
		s.members = nil
	}
}

func (s *scanSummary) add(m driver.Message) {
	if m.Due > s.At {
		return
	}
	b := s.Overdue[m.Type]
	if since := max(m.Due, m.Sent); b.Pending == 0 || since < b.Oldest {
		b.Oldest, b.Entity = since, []byte(m.Entity)
	}
	b.Pending++
	s.First, s.Overdue[m.Type] = min(s.First, m.Due), b
}

// send gives each member its wake-ups and, if its link has taken them all, the summary.
func (s *sharedScan) send() {
	if len(s.members) == 0 {
		return
	}
	if err := s.link.start(); err != nil {
		return // Open has reported it
	}
	for _, id := range s.members {
		rest, sent := slices.Concat(s.wakeUps[id], s.wakeUps[troupe.ID{}]), s.summary.covers(now())
		for sent && len(rest) > 0 {
			n := fitting(rest, s.link.node.MaxPayload()/2)
			sent = s.link.send(id, frame{WakeUps: rest[:n]})
			rest = rest[n:]
		}
		if sent {
			s.link.send(id, frame{Summary: &s.summary})
		}
	}
}

// fitting returns how many wake-ups it takes to reach a size.
func fitting(all []wakeUp, bytes int) (n int) {
	for ; n < len(all) && bytes > 0; n++ {
		bytes -= all[n].size()
	}
	return n
}

// receive takes a part of another node's scan.
func (sc *scanner) receive(f frame) {
	for _, w := range f.WakeUps {
		if q := sc.service.queue(w.Type); q != nil {
			q.wake(string(w.Entity), w.Due, false)
		}
	}
	if f.Summary.covers(now()) {
		sc.shared.Store(f.Summary)
	}
}
