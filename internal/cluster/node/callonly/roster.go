package callonly

import (
	"maps"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

const (
	// drainFor is the time that replies get to arrive after a link has broken.
	drainFor    = 200 * time.Millisecond
	forgetAfter = 10 * time.Second // of a peer that is lost, unless discovery still lists it
)

// A roster decides which peers take calls, and which are lost. It has no clock and no lock.
type roster struct {
	patience time.Duration // with a silent peer
	peers    map[member.ID]*peer
}

type peer struct {
	release  string
	answered bool
	stays    bool      // its last answer was that of a member that is not leaving
	lostAt   time.Time // unless it answers before
	broken   bool      // frames may be missing, so no answer counts before its asks have failed
	closed   bool      // in good order
}

// watch returns a peer, which has its patience from the first call.
func (r *roster) watch(now time.Time, id member.ID) *peer {
	if r.peers[id] == nil {
		r.peers[id] = &peer{lostAt: now.Add(r.patience)}
	}
	return r.peers[id]
}

func (r *roster) answered(now time.Time, id member.ID, release string, stays bool) {
	if p := r.watch(now, id); !p.broken {
		*p = peer{release: release, answered: true, stays: stays, lostAt: now.Add(r.patience)}
	}
}

func (r *roster) linkBroke(now time.Time, id member.ID) {
	if p := r.peers[id]; p != nil && !p.broken && !p.isLost(now) {
		*p = peer{broken: true, lostAt: now.Add(drainFor)}
	}
}

// closed records the orderly end of a peer.
func (r *roster) closed(id member.ID) {
	if p := r.peers[id]; p != nil {
		p.closed = true
	}
}

// hasFailed reports whether a peer is lost without an orderly end.
func (r *roster) hasFailed(now time.Time, id member.ID) bool {
	p := r.peers[id]
	return p != nil && p.isLost(now) && !p.closed
}

func (p *peer) isLost(now time.Time) bool { return !now.Before(p.lostAt) }

// settle follows the failure of the asks to the peers that were lost at now. It returns the addresses of all peers.
func (r *roster) settle(now time.Time) (addresses []member.Address) {
	maps.DeleteFunc(r.peers, func(_ member.ID, p *peer) bool { return p.isLost(now.Add(-forgetAfter)) })
	for id, p := range r.peers {
		p.broken = p.broken && !p.isLost(now)
		addresses = append(addresses, id.Address)
	}
	return addresses
}

// present returns the sorted peers that are not lost. Those that take calls are Up.
func (r *roster) present(now time.Time) (all []member.Member) {
	for _, id := range sorting.Collect(maps.Keys(r.peers), member.ID.Compare) {
		p := r.peers[id]
		if p.isLost(now) {
			continue
		}
		m := member.Member{ID: id, Status: member.Leaving, Release: p.release}
		if p.stays {
			m.Status = member.Up
		}
		all = append(all, m)
	}
	return all
}
