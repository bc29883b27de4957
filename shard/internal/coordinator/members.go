package coordinator

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/margin"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/versions"
)

// members is what this node knows of the cluster. Every node keeps it up to date, because the removal
// that makes a node the coordinator also starts a downing margin that it must respect.
type members struct {
	view    *member.View // nil before the first
	removed margin.Watch // the removed members that may still be running their shards
	retired member.Set   // the leaving members that have ended their part in the type

	// newestCrashed stands in for the last host of a shard of which the term knows none. It is zero
	// unless a crashed member's version excludes some of the present members.
	newestCrashed member.Member
}

func (m *members) see(now time.Time, v *member.View) {
	m.removed.See(now, m.view, v)
	m.view = v
	m.newestCrashed = newestCrashed(m.newestCrashed, m.removed.Gone(), v)
	m.retired = slices.DeleteFunc(m.retired, func(id member.ID) bool { return !m.lives(id) })
}

// noteAbsent records that a node takes no part in the type. A leaving one will never do so again.
func (m *members) noteAbsent(id member.ID) {
	if member.Leaves(m.view, id) {
		m.retired.Add(id)
	}
}

// lives reports whether a node is a member that has not been downed.
func (m *members) lives(id member.ID) bool { return member.Lives(m.view, id) }

// get returns a member, or the zero value if the view lacks it.
func (m *members) get(id member.ID) member.Member {
	found, _ := m.view.Member(id)
	return found
}

// mayHost reports whether a member is in this data center and has the role.
func (m *members) mayHost(other member.Member, role string) bool {
	return other.DataCenter == m.view.DataCenter && other.HasRole(role)
}

// anyMayRun reports whether a node that matches may still be running. That includes a removed member
// within its margin. It is also true while this node has not watched for long enough to know of all those.
func (m *members) anyMayRun(now time.Time, matches func(member.Member) bool) bool {
	isInMargin := func(d margin.Departure) bool { return now.Before(d.Until) && matches(d.Member) }
	return now.Before(m.removed.BlindUntil()) || slices.ContainsFunc(m.view.Members, matches) ||
		slices.ContainsFunc(m.removed.Gone(), isInMargin)
}

// newestCrashed returns the member with the highest version among an earlier result and those that have
// gone without leaving. A member counts only while its version excludes some members and admits others.
func newestCrashed(newest member.Member, gone []margin.Departure, v *member.View) member.Member {
	counts := func(crashed member.Member) bool {
		lower := member.SelectIDs(v.Members, func(m member.Member) bool { return versions.Less(m.AppVersion, crashed.AppVersion) })
		return len(lower) > 0 && len(lower) < len(v.Members)
	}
	if !newest.ID.IsZero() && !counts(newest) {
		newest = member.Member{}
	}
	for _, d := range gone {
		hasCrashed := d.UpNumber != member.NeverUp && d.Status != member.Leaving && d.Status != member.Exiting
		isNewer := newest.ID.IsZero() || versions.Less(newest.AppVersion, d.AppVersion)
		if hasCrashed && isNewer && counts(d.Member) {
			newest = d.Member
		}
	}
	return newest
}

// An outbox collects the packets and events of one step, and numbers the commands of a term.
type outbox struct {
	members *members

	term, seq uint64 // of the latest command
	packets   protocol.Outbox
	events    []Event
}

// beginTerm restarts the numbering.
func (o *outbox) beginTerm(term uint64) { o.term, o.seq = term, 0 }

// header returns the header of the next command.
func (o *outbox) header() protocol.Header {
	o.seq++
	return protocol.Header{Term: o.term, Seq: o.seq}
}

// send queues a command, unless its recipient has been downed or removed.
func (o *outbox) send(to member.ID, m protocol.Command) {
	if o.members.lives(to) {
		o.packets.Add(to, m)
	}
}

// sendHome tells a region where a shard lives.
func (o *outbox) sendHome(to member.ID, h protocol.Home) {
	o.send(to, protocol.ShardHomes{Header: o.header(), Homes: []protocol.Home{h}})
}

func (o *outbox) emit(e Event) { o.events = append(o.events, e) }

func (o *outbox) takeEvents() []Event {
	events := o.events
	o.events = nil
	return events
}
