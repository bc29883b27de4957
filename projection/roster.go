package projection

import (
	"encoding/json"
	"maps"
	"sync"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// The frames of a roster. Either one shows that its sender has joined the projection.
const (
	greeting = "?"
	answer   = "!"
)

// A sharedPoll is the third kind of frame, in JSON.
type sharedPoll struct {
	Statuses []Status
	Age      time.Duration // since the poll began
}

// greetEvery repeats a greeting that may have been lost. A member that joins the projection later sends its own.
const greetEvery = time.Minute

// A roster knows which members signal their commits to a projection's workers, and repeat a lost signal. The commits
// of the other members are only certain to be found by polling.
type roster struct {
	monitor *monitor

	mu      sync.Mutex
	port    *mux.Port
	members map[troupe.ID]rosterEntry
}

type rosterEntry struct {
	signals bool
	greeted time.Time
}

// open is called once this node signals its own commits.
func (r *roster) open(n *troupe.Node, projection string) (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.monitor, r.members = monitorOf(n), map[troupe.ID]rosterEntry{}
	r.port, err = extension.Open(n).OpenPort(n, "troupe.projection/"+projection, r)
	return err
}

// Receive implements mux.Handler.
func (r *roster) Receive(from troupe.ID, lane peerlink.Lane, payload []byte) {
	var result sharedPoll
	if err := json.Unmarshal(payload, &result); err == nil {
		r.monitor.take(result.Statuses, time.Now().Add(-max(result.Age, 0)))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.members[from] = rosterEntry{signals: true}
	if string(payload) == greeting {
		_ = r.port.Send(from, lane, []byte(answer)) // the greeting is repeated
	}
}

// share sends a result to the members that have joined the projection and are not yet informed, and adds them to that set.
func (r *roster) share(result sharedPoll, informed map[troupe.ID]bool) {
	frame, err := json.Marshal(result)
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, e := range r.members {
		if err == nil && e.signals && !informed[id] {
			informed[id] = true
			_ = r.port.Send(id, r.port.Lane(0), frame) // without it, that member polls
		}
	}
}

// update greets the members that are not known to signal, and reports whether there are none.
func (r *roster) update(view *troupe.View) (complete bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.members, func(id troupe.ID, _ rosterEntry) bool {
		_, isMember := view.Member(id)
		return !isMember
	})
	complete = true
	for _, m := range view.Members {
		e := r.members[m.ID]
		if e.signals || m.ID == view.Self {
			continue
		}
		complete = false
		if time.Since(e.greeted) >= greetEvery {
			r.members[m.ID] = rosterEntry{greeted: time.Now()}
			_ = r.port.Send(m.ID, r.port.Lane(0), []byte(greeting)) // it is repeated
		}
	}
	return complete
}
