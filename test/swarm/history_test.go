package swarm

import (
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
)

// A history is what clients have seen. The simulation's mutex guards it.
type history struct {
	recovered    time.Time
	outcomes     map[*op]*outcome
	observations []observation
	floors       [accounts][]floor
	holds        []*permit
	excesses     []excess
	listeners    []*listener
	watchers     []*watcher
	operated     map[*flow]string // what the operator knows for sure
	streamed     map[*flow]map[string]string
	seats        [tickets]time.Time // the latest change that any client has seen
	said         [2]struct{ sure, unsure int }
	projected    map[string]*projectionState
	owners       map[string][]*instance
	noticed      map[string][]string // the log of each probe
	dropped      [][]byte            // the arguments of the plain messages that nodes have reported as dropped

	failures       []failure
	separations    []separation
	removals       []removal
	handlings      map[string][]handling // of each message to a probe
	lastSaid       map[string]handling   // of each room
	newestInstance map[string]int64      // of each beacon
	hostings       map[hosting]period
	deadSince      map[int64]time.Time // by the ID of the dead letter
}

func newHistory() history {
	return history{
		outcomes: map[*op]*outcome{}, operated: map[*flow]string{}, streamed: map[*flow]map[string]string{},
		projected: map[string]*projectionState{}, owners: map[string][]*instance{}, noticed: map[string][]string{},
		handlings: map[string][]handling{}, lastSaid: map[string]handling{},
		newestInstance: map[string]int64{}, hostings: map[hosting]period{}, deadSince: map[int64]time.Time{},
	}
}

// A removal says when one node saw that a member was removed. The member itself may learn of that much later.
type removal struct {
	member troupe.ID
	at     time.Time
	seenBy int // the node that reported it
}

// A handling says where and when an in-memory entity has handled a message.
type handling struct {
	node  int
	at    time.Time
	count int // a room's state afterwards
}

type outcome struct {
	began, ended int64 // by the logical clock; ended is 0 while the client waits
	is           entity.Outcome
	err          error
	through      *app
	inDoubt      bool      // an attempt had an unknown outcome, and may be stored after the request has ended
	lastAttempt  time.Time // when that began, with the precision of a stored message
}

// An observation is an entry that a client was shown. It must be in the final log.
type observation struct {
	at, pos   int
	entry, by string
}

// A floor is a length that an account's log had at a time.
type floor struct {
	since time.Time
	pos   int
}

func (sim *simulation) observe(at, pos int, entry, by string) {
	sim.locked(func() {
		sim.observations = append(sim.observations, observation{at, pos, entry, by})
		if f := sim.floors[at]; len(f) == 0 || f[len(f)-1].pos < pos {
			sim.floors[at] = append(f, floor{time.Now(), pos})
		}
	})
}

// floor returns the length of the log that an account is known to have had at least some time ago.
func (sim *simulation) floor(at int, ago time.Duration) (pos int) {
	sim.locked(func() {
		for _, f := range sim.floors[at] {
			if ago == 0 || time.Since(f.since) > ago {
				pos = f.pos
			}
		}
	})
	return pos
}

func (sim *simulation) observeTicket(n int, changed time.Time) {
	sim.locked(func() {
		if changed.After(sim.seats[n]) {
			sim.seats[n] = changed
		}
	})
}

func (sim *simulation) waiting() (all []string) {
	sim.locked(func() {
		for o, out := range sim.outcomes {
			if out.ended == 0 {
				all = append(all, fmt.Sprint(o, ": ", out.err))
			}
		}
	})
	return all
}

type permit struct {
	of    *process
	key   string
	began time.Time
}

// An excess is a moment at which an attempt began and exceeded the limit. The guarantee "Concurrency limits" allows that for
// the attempts of removed nodes.
type excess struct {
	at      time.Time
	key     string // of the attempt that began
	holders []permit
}

// exceedsLimit reports whether there are too many holders, in total or of one key.
func exceedsLimit(holders []permit, key string) bool {
	ofKey := 0
	for _, p := range holders {
		if p.key == key {
			ofKey++
		}
	}
	return ofKey > permitsPerKey || len(holders) > totalPermits
}

// hold records that a limited job runs, until release is called.
func (sim *simulation) hold(of *process, key string) (release func()) {
	p := &permit{of, key, time.Now()}
	sim.locked(func() {
		sim.holds = append(sim.holds, p)
		e := excess{at: time.Now(), key: key}
		for _, h := range sim.holds {
			if !h.of.conn.Dead.Load() {
				e.holders = append(e.holders, *h)
			}
		}
		sim.counts["permits"]++
		if exceedsLimit(e.holders, key) {
			sim.excesses = append(sim.excesses, e)
		}
	})
	return func() {
		sim.locked(func() { sim.holds = slices.DeleteFunc(sim.holds, func(h *permit) bool { return h == p }) })
	}
}
