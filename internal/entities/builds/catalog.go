package builds

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

const (
	maxBuilds = 200 // of a cluster
	maxNodes  = 200 // of a build; the latest are kept
	// registerWithin is how long after its start a node counts as running although it is not registered.
	registerWithin = 10 * time.Minute
)

// A Catalog lists the recorded builds of a cluster. Its JSON form is stored.
type Catalog struct {
	// Entries are in the order of their builds' latest starts. Each ID occurs once.
	Entries []Entry `json:"builds"`
}

// An Entry says when and where a build has run.
type Entry struct {
	ID      string    `json:"id"`
	Service Service   `json:"service"`
	Number  int       `json:"number"` // orders the builds by their first starts
	Started time.Time `json:"started"`
	Nodes   []int64   `json:"nodes,omitempty"` // the UIDs of the nodes that may still run it
	// Starts counts the nodes that have entered it and not withdrawn. It is above 0.
	Starts int `json:"starts"`
}

// Live has the UIDs of the registered nodes.
type Live map[int64]bool

// RunsOn reports whether a registered node runs the build.
func (e Entry) RunsOn(live Live) bool {
	return slices.ContainsFunc(e.Nodes, func(uid int64) bool { return live[uid] })
}

// Find returns the entry of a build.
func (c Catalog) Find(id string) (Entry, bool) {
	if i := slices.IndexFunc(c.Entries, func(e Entry) bool { return e.ID == id }); i >= 0 {
		return c.Entries[i], true
	}
	return Entry{}, false
}

// Current returns those of the selected builds that run now, or else the one that was started last.
func (c Catalog) Current(live Live, selected func(Entry) bool) (current []Entry) {
	var last []Entry
	for _, e := range c.Entries {
		if !selected(e) {
			continue
		}
		last = []Entry{e}
		if e.RunsOn(live) {
			current = append(current, e)
		}
	}
	if len(current) == 0 {
		return last
	}
	return current
}

// CurrentOfEach returns the result of Current for each service.
func (c Catalog) CurrentOfEach(live Live) (current []Entry) {
	byService := map[string][]Entry{}
	for _, e := range c.Entries {
		byService[e.Service.key()] = append(byService[e.Service.key()], e)
	}
	isCurrent := map[string]bool{}
	for _, entries := range byService {
		for _, e := range (Catalog{entries}).Current(live, func(Entry) bool { return true }) {
			isCurrent[e.ID] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(c.Entries), func(e Entry) bool { return !isCurrent[e.ID] })
}

// IsRollback reports whether a build was first recorded before another one.
func (c Catalog) IsRollback(id string, from Entry) bool {
	e, isRecorded := c.Find(id)
	return isRecorded && e.Number < from.Number
}

// A start is a node's claim to run a build.
type start struct {
	node    int64
	id      string
	service Service
	at      time.Time
	// isCorrection means that the node's earlier claim was made while it was still joining its types.
	isCorrection bool
}

// with returns the catalog after a start, in which the node belongs to no other build. Repeating a start
// only renews its time.
func (c Catalog) with(s start, live Live) Catalog {
	own := Entry{ID: s.id, Service: s.service}
	var next Catalog
	highest := 0
	for _, e := range c.Entries {
		highest = max(highest, e.Number)
		if slices.Contains(e.Nodes, s.node) && (s.isCorrection || e.ID == s.id) {
			e.Starts--
		}
		e.Nodes = slices.DeleteFunc(slices.Clone(e.Nodes), func(uid int64) bool {
			return uid == s.node || !live[uid] && s.at.Sub(member.StartOf(uid)) > registerWithin
		})
		if e.ID == s.id {
			own = e
		} else if e.Starts > 0 {
			next.Entries = append(next.Entries, e)
		}
	}
	if own.Number == 0 {
		own.Number = highest + 1
	}
	own.Nodes = append(own.Nodes[max(len(own.Nodes)-maxNodes+1, 0):], s.node)
	own.Started = s.at.UTC()
	own.Starts++
	next.Entries = append(next.Entries, own)
	return next.bounded(live)
}

// bounded forgets the build that has not been started for the longest time, if there are too many. It
// spares the current builds, unless those are all.
func (c Catalog) bounded(live Live) Catalog {
	if len(c.Entries) <= maxBuilds {
		return c
	}
	current := Catalog{c.CurrentOfEach(live)}
	oldest := max(0, slices.IndexFunc(c.Entries, func(e Entry) bool {
		_, isCurrent := current.Find(e.ID)
		return !isCurrent
	}))
	return Catalog{slices.Delete(c.Entries, oldest, oldest+1)}
}
