package postgres

import (
	"maps"
	"math"
	"sync"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// inboxHints remember where messages can be, and how many immediate ones an entity had. Reads use
// them to skip deleted rows, which stay in the indexes while any old transaction is open, and rows that
// were counted before. A hint only describes IDs up to the horizon, where rows can vanish but not
// appear. Rows reappear after a restore, so each read checks that the server is the same.
type inboxHints struct {
	mu         sync.Mutex
	generation int // rises when the hints are dropped
	server     string
	horizon    horizon
	work       int                   // messages sent and received since the last probe
	live       map[string]idRanges   // by cluster
	timed      map[string]timedFloor // by cluster
	entities   map[recipient]entityHint
	nextAudit  time.Time
}

const (
	probeEvery  = 128 // of work; about as many deleted rows are read again
	maxHints    = 1 << 16
	auditPause  = 10 * time.Second // at least
	auditFactor = 300              // times the duration of the last audit
)

type recipient struct {
	ring   driver.TypeID
	entity string
}

// An entityHint describes the immediate messages of one entity.
type entityHint struct {
	floor int64          // none has a lower ID
	mark  int64          // count covers the IDs up to here; 0 if there is no count
	head  int64          // the first ID that was counted
	count driver.Backlog // an upper bound, and exact while head is pending: messages leave in order
}

// raise returns h with a floor that is at least the given one.
func (h entityHint) raise(floor int64) entityHint {
	if h.floor = max(h.floor, floor); h.floor > h.mark {
		return entityHint{floor: h.floor}
	}
	return h
}

// floorAfter returns the floor that follows from a read whose first message was head, or 0 if none.
func floorAfter(head, horizon int64) int64 {
	if head == 0 {
		return horizon + 1
	}
	return min(head, horizon+1)
}

// A hintView is a copy of the hints for one request.
type hintView struct {
	generation int
	server     string
	cluster    string
	timed      timedFloor
	before     horizon
	horizon    int64
	probe      bool // ask which transactions are inserting
	entities   []entityHint
}

func (v *hintView) forgetCounts() {
	for i, h := range v.entities {
		v.entities[i] = entityHint{floor: h.floor}
	}
}

func (h *inboxHints) viewLocked(cluster string, probe bool) hintView {
	if probe {
		h.work = 0
	}
	return hintView{
		generation: h.generation, server: h.server, cluster: cluster, timed: h.timed[cluster],
		before: h.horizon, horizon: h.horizon.settled, probe: probe,
	}
}

func (h *inboxHints) liveLocked(cluster string) idRanges {
	if live := h.live[cluster]; live != nil {
		return live
	}
	return allIDs
}

func (h *inboxHints) view(r driver.TypeID, entities []string, work int) hintView {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.work += work
	v, floor := h.viewLocked(r.Cluster, h.work >= probeEvery), h.liveLocked(r.Cluster)[0].first
	v.entities = make([]entityHint, len(entities))
	for i, entity := range entities {
		v.entities[i] = h.entities[recipient{r, entity}].raise(floor)
	}
	return v
}

// observe reports whether v was valid in the state s, and returns the horizon in that state.
func (h *inboxHints) observe(v hintView, s inboxState) (settled int64, valid bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	current := v.generation == h.generation
	if v.server != s.server || s.lastID < max(v.horizon, v.before.candidate) {
		if current {
			h.dropLocked()
			h.server = s.server
		}
		return 0, v.horizon == 0 // without a horizon, the view excluded nothing
	}
	next := v.before
	if v.probe {
		if next = next.advance(s); current && next.settled >= h.horizon.settled {
			h.horizon = next
		}
	}
	h.work += s.timed / 8 // they are read again until a probe
	if valid = s.earliest >= v.timed.due; !valid {
		delete(h.timed, v.cluster)
	} else if v.timed.due > 0 && current && h.timed[v.cluster] == v.timed {
		h.timed[v.cluster] = timedFloor{v.timed.due, max(v.timed.id, next.settled)}
	}
	return next.settled, valid
}

func (h *inboxHints) dropLocked() {
	h.generation++
	h.horizon, h.live, h.timed, h.entities = horizon{}, nil, nil, nil
}

// setLocked stores a hint, in place of an arbitrary one if there are too many.
func (h *inboxHints) setLocked(key recipient, hint entityHint) {
	if h.entities == nil {
		h.entities = map[recipient]entityHint{}
	}
	if _, known := h.entities[key]; !known && len(h.entities) >= maxHints {
		for other := range h.entities {
			delete(h.entities, other)
			break
		}
	}
	h.entities[key] = hint
}

// received records the first immediate message of each entity, which is 0 if it had none.
func (h *inboxHints) received(v hintView, r driver.TypeID, entities []string, heads []int64, horizon int64, rows int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.work += rows
	for i, entity := range entities {
		if floor := floorAfter(heads[i], horizon); v.generation == h.generation && floor > max(v.entities[i].floor, 1) {
			key := recipient{r, entity}
			h.setLocked(key, h.entities[key].raise(floor))
		}
	}
}

// A backlogReport is what an admission check found for one entity.
type backlogReport struct {
	head    int64          // its first immediate message, or 0
	added   driver.Backlog // above the hint's mark
	settled driver.Backlog // the part of that up to the horizon
	fits    bool           // only set if head is
}

// counted records an admission check. It returns an upper bound of each entity's backlog, and
// whether that is exact for all entities whose messages might not fit.
func (h *inboxHints) counted(v hintView, r driver.TypeID, entities []string, found []backlogReport) (backlogs map[string]driver.Backlog, exact bool) {
	backlogs, exact = make(map[string]driver.Backlog, len(entities)), true
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, f := range found {
		hint := v.entities[i]
		h.work += (f.added.Messages - f.settled.Messages) / 8 // they are counted again until a probe
		backlogs[entities[i]] = sum(hint.count, f.added)
		exact = exact && (f.fits || hint.count.Messages == 0 || hint.head == f.head)
		if hint = hint.raise(floorAfter(f.head, v.horizon)); hint.count.Messages == 0 {
			hint.head = f.head
		}
		if hint.count = sum(hint.count, f.settled); hint.count.Messages > 0 {
			hint.mark = max(hint.mark, v.horizon)
		}
		if v.generation == h.generation && v.horizon > 0 && hint != v.entities[i] {
			key := recipient{r, entities[i]}
			h.setLocked(key, hint.raise(h.entities[key].floor))
		}
	}
	return backlogs, exact
}

// A scanView is a hintView for a page of a cluster's immediate messages.
type scanView struct {
	hintView
	from  int64
	live  idRanges
	audit bool // read everything, to find rows that were put back by hand
}

func (v scanView) scanned() idRanges {
	switch {
	case v.from == math.MaxInt64:
		return nil
	case v.audit:
		return allIDs.from(v.from)
	}
	return v.live.from(v.from)
}

func (h *inboxHints) scanView(cluster string, from int64, now time.Time) scanView {
	h.mu.Lock()
	defer h.mu.Unlock()
	first := from <= 1
	v := scanView{h.viewLocked(cluster, first), from, h.liveLocked(cluster), first && !now.Before(h.nextAudit)}
	if v.audit {
		v.timed = timedFloor{}
	}
	return v
}

// audited sets the time of the next audit, so that audits take a small share of the server's time.
func (h *inboxHints) audited(began, ended time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.nextAudit = ended.Add(max(auditPause, auditFactor*ended.Sub(began)))
}

// scanned records a page of Pending. With full, messages may follow it.
func (h *inboxHints) scanned(v scanView, page []driver.Message, full bool, horizon int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if v.generation != h.generation {
		return
	}
	var ids []int64
	for _, m := range page {
		if m.Due != 0 {
			full = false
			break
		}
		if ids = append(ids, m.ID); !v.live.contains(m.ID) {
			h.dropLocked()
			return
		}
		if v.audit {
			h.lowerLocked(recipient{driver.TypeID{Cluster: v.cluster, Type: m.Type}, store.EntityKey(m.Entity)}, m.ID)
		}
	}
	if full {
		horizon = min(horizon, ids[len(ids)-1])
	}
	covered := idRange{v.from, horizon}
	if v.from <= 1 {
		covered.first = 0
	}
	if h.live == nil {
		h.live = map[string]idRanges{}
	}
	live := h.liveLocked(v.cluster).narrow(covered, ids)
	if h.live[v.cluster] = live; v.from > 1 {
		return
	}
	maps.DeleteFunc(h.entities, func(key recipient, hint entityHint) bool {
		return key.ring.Cluster == v.cluster && max(hint.floor-1, hint.mark) < live[0].first
	})
	if len(h.entities) == 0 {
		h.entities = nil // a map does not shrink
	}
}

// scannedTimed records that no timed message up to the horizon is due before the given time.
func (h *inboxHints) scannedTimed(v scanView, due, horizon int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if v.generation != h.generation || horizon == 0 {
		return
	}
	if h.timed == nil {
		h.timed = map[string]timedFloor{}
	}
	h.timed[v.cluster] = timedFloor{due, horizon}
}

// lowerLocked makes an entity's hint include a message, and has its backlog counted again.
func (h *inboxHints) lowerLocked(key recipient, id int64) {
	if hint, ok := h.entities[key]; ok {
		h.entities[key] = entityHint{floor: min(hint.floor, id)}
	}
}

// floors returns a view that has only the floors of some recipients in one cluster.
func (h *inboxHints) floors(recipients []recipient) hintView {
	h.mu.Lock()
	defer h.mu.Unlock()
	cluster := recipients[0].ring.Cluster
	v, floor := h.viewLocked(cluster, false), h.liveLocked(cluster)[0].first
	v.timed, v.entities = timedFloor{}, make([]entityHint, len(recipients))
	for i, to := range recipients {
		v.entities[i] = h.entities[to].raise(floor)
	}
	return v
}

// raiseFloors records the first immediate message of each recipient of such a view.
func (h *inboxHints) raiseFloors(v hintView, recipients []recipient, firsts []int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, to := range recipients {
		if floor := floorAfter(firsts[i], v.horizon); v.generation == h.generation && floor > max(v.entities[i].floor, 1) {
			h.setLocked(to, h.entities[to].raise(floor))
		}
	}
}
