package work

import (
	"container/list"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/shard"
)

// ErrStopping is the cause of a run's context when its node leaves or ends.
var ErrStopping = errors.New("the node is stopping")

const (
	maxQueued      = 1 << 17 // the rest is found again by its markers
	maxQueuedBytes = 16 << 20
	spareRuns      = 8               // at once without a slot; see Runner.Hurry
	askFor         = time.Second     // for which runs that ask for permits go before those that have one
	leaveGrace     = 5 * time.Second // for runs to finish by themselves
	leaveReport    = 2 * time.Second // for interrupted runs to say so
	leavePost      = time.Second     // for them to do that with a durable message
	postedPoll     = 100 * time.Millisecond
)

// A Node is what a Runner needs of its node. Only a *troupe.Node has other members.
type Node interface{ inbox.Node }

// A Config describes the work of one entity type on one node.
type Config struct {
	Node     Node // it must have a store
	Type     string
	Parallel int
	// Locate is shardhook.Local.Locate.
	Locate func(id string) (troupe.ID, error)
	// Do claims an entity's work, if it has any, and does it.
	Do func(Run)
}

// A Claim identifies a run. The zero Claim is none.
type Claim struct {
	Token uint64 `cbor:"1,keyasint"`
	Node  int64  `cbor:"2,keyasint"` // its UID
}

// A Run is one call of Config.Do.
type Run struct {
	Claim
	ID string
	// NoSlot means that all slots are busy. The run must begin no attempt, and must not wait.
	NoSlot bool
	// Working ends with ErrStopping when the work should be interrupted. Reporting ends later.
	Working, Reporting context.Context
	// Calling ends between those two, when no node may be left to host the entity.
	Calling context.Context
}

// MustPost reports whether a result must be sent as a durable message, which waits for the entity's next host.
func (r Run) MustPost() bool { return r.Calling.Err() != nil && r.Reporting.Err() == nil }

// A Runner has at most one run for each entity, and at most Config.Parallel that have a slot.
type Runner struct {
	Permits *Permits

	config     Config
	cluster    *troupe.Node // nil without other members
	finder     finder
	departures *departures
	suspects   *suspects
	working    context.Context
	interrupt  context.CancelCauseFunc
	reporting  context.Context
	abandon    context.CancelFunc
	calling    context.Context
	endCalls   context.CancelFunc
	started    int64
	runs       sync.WaitGroup
	queued     atomic.Int64 // see Queued; written under mu

	mu         sync.Mutex
	known      map[string]entry
	ends       map[string]chan struct{} // of the runs that are awaited
	lanes      [urgent + 1]queue
	queueNext  bool      // the ordinary lane has the next slot
	passedOver time.Time // since when the permitted lane has been; see nextLaneLocked
	running    int       // runs with a slot
	spare      int       // runs without
	overflow   bool      // an entity was left to the finder
	stopping   bool
}

// A lane is one of the queues of entities that wait for a run. An entity only moves to a higher one.
type lane uint8

const (
	ordinary  lane = iota + 1
	permitted      // it holds a permit; this lane takes turns with the ordinary one, and Permits bounds it
	urgent         // it needs no slot
)

type queue struct {
	ids   list.List
	bytes int
}

// offerID stands in the permitted lane for the work that has returned its permit. No entity has that ID.
const offerID = ""

// An entry is the state of an entity that has a run or waits for one.
type entry struct {
	running bool
	found   bool          // by a scan, during its run
	lane    lane          // of its next run, or 0
	queued  *list.Element // nil while it is running
}

// New returns a Runner. Call Start once Config.Locate and Config.Do work.
func New(c Config) *Runner {
	r := &Runner{config: c, known: map[string]entry{}, ends: map[string]chan struct{}{}, departures: newDepartures(c.Node, c.Type)}
	r.cluster, _ = c.Node.(*troupe.Node)
	r.suspects = suspectsOf(c.Node)
	r.reporting, r.abandon = context.WithCancel(Unattended(context.Background()))
	r.calling, r.endCalls = context.WithCancel(r.reporting)
	r.started = time.Now().UnixMicro()
	r.working, r.interrupt = context.WithCancelCause(Unattended(context.Background()))
	r.Permits = newPermits(r)
	r.finder = finder{Config: c, db: c.Node.Store(), every: scanEvery, requested: make(chan struct{}, 1), found: r.found, members: r.members}
	r.finder.isKnown, r.finder.claimants, r.finder.rerouted = r.isKnown, new(syncmap.Map), make(chan struct{}, 1)
	r.finder.scanning = func() { r.Permits.dropIf(r.moved) }
	return r
}

func (r *Runner) found(id string) (more bool) {
	if r.Permits.Has(id) {
		return true
	}
	postponed := r.postponeFinding(id)
	if postponed {
		return true
	}
	_, accepted := r.add(id, ordinary)
	return accepted
}

// postponeFinding has an entity that is running found again after its run. By then it may wait for a permit, and need no other.
func (r *Runner) postponeFinding(id string) (isRunning bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.known[id]
	if e.running {
		e.found = true
		r.known[id] = e
	}
	return e.running
}

// isKnown reports whether an entity has a run, or waits for a permit or a slot.
func (r *Runner) isKnown(id string) bool {
	if r.Permits.Has(id) {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	_, known := r.known[id]
	return known
}

// moved reports whether another node owns an entity. That node finds its marker.
func (r *Runner) moved(id string) bool {
	owner, _ := r.config.Locate(id)
	return !owner.IsZero() && owner != r.config.Node.ID()
}

// Start looks for marked work until the node stops.
func (r *Runner) Start() error {
	if r.cluster != nil {
		if err := r.cluster.OnLeave("work of "+r.config.Type, r.leave); err != nil {
			return err
		}
		if err := r.cluster.OnEnd("work of "+r.config.Type, r.end); err != nil {
			return err
		}
		r.finder.followMembers(r.cluster)
	}
	go r.finder.run(r.working)
	go func() {
		<-r.config.Node.Done()
		r.end() // a sandbox has no OnEnd
	}()
	return nil
}

// end interrupts all work, and gives up its results. It must not wait until the node has stopped, which can take
// seconds: other nodes get a downed node's permits at once, and a new cluster may form once it has left the store.
func (r *Runner) end() {
	r.stop()
	r.interrupt(ErrStopping)
	r.abandon()
}

// Observer returns the shard.Type.Observe of the entities. It also calls next, which may be nil.
func (r *Runner) Observer(next func(shard.Event)) func(shard.Event) { return OnHome(r.learnHome, next) }

// OnHome returns an observer that reports each new home of a shard to learned, and all events to next, which may be nil.
func OnHome(learned func(troupe.ID), next func(shard.Event)) func(shard.Event) {
	return func(e shard.Event) {
		if e.Kind == shard.HomeLearned {
			learned(e.Node)
		}
		if next != nil {
			next(e)
		}
	}
}

func (r *Runner) learnHome(home troupe.ID) {
	if home == r.config.Node.ID() {
		wake.Signal(r.finder.requested)
	} else if waiting, _ := r.Permits.counts(); waiting > 0 {
		wake.Signal(r.finder.rerouted)
	}
}

func live(v *troupe.View) (uids []int64) {
	for _, m := range v.Members {
		if m.Status != troupe.Down {
			uids = append(uids, m.UID)
		}
	}
	return uids
}

// Alive reports whether the node of a claim is still a member. If so, the runner looks for marked
// work once that node is gone.
func (r *Runner) Alive(c Claim) bool {
	if c.Node == r.config.Node.ID().UID {
		return true
	}
	if !slices.Contains(r.members(), c.Node) {
		return false
	}
	r.finder.claimants.Store(c.Node, true)
	return slices.Contains(r.members(), c.Node) // the finder may have seen its removal before the store
}

func (r *Runner) members() []int64 {
	if r.cluster == nil {
		return nil
	}
	return live(r.cluster.View())
}

// Left reports whether the node of a claim, which is not alive, has left and not crashed.
func (r *Runner) Left(ctx context.Context, c Claim) bool { return r.departures.has(ctx, c.Node) }

// Add has Config.Do called for an entity. If that run starts at once, Add returns its claim, which
// the entity can store in its current commit.
func (r *Runner) Add(id string) Claim {
	claim, accepted := r.add(id, ordinary)
	if !accepted {
		r.Permits.Drop(id) // or the finder would pass it over
	}
	return claim
}

// Hurry is Add for an entity that must act on an event. If all slots are busy, its run has none.
func (r *Runner) Hurry(id string) {
	if _, accepted := r.add(id, urgent); !accepted {
		r.Permits.Drop(id)
	}
}

// addPermitted is Add for an entity that holds a permit, and so must not wait behind a backlog.
func (r *Runner) addPermitted(id string) { r.add(id, permitted) }

func (r *Runner) add(id string, to lane) (_ Claim, accepted bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, known := r.known[id]
	full := to != permitted && (r.lanes[to].ids.Len() >= maxQueued || r.lanes[to].bytes >= maxQueuedBytes)
	switch {
	case r.stopping:
		return Claim{}, false
	case e.running:
		r.known[id] = entry{running: true, lane: max(e.lane, to)}
	case e.lane >= to || known && full:
	case !known && r.running < r.config.Parallel:
		run := r.beginLocked(id, r.NewClaim())
		r.runs.Go(func() { r.work(run, r.do) })
		return run.Claim, true
	case full:
		r.overflow = true
		return Claim{}, false
	default:
		r.dequeueLocked(id)
		r.enqueueLocked(id, to)
		r.dispatchLocked()
	}
	return Claim{}, true
}

// Try calls do in place of Config.Do, with the given claim, if it can do so at once.
func (r *Runner) Try(id string, claim Claim, do func(Run)) bool {
	r.mu.Lock()
	if _, known := r.known[id]; known || r.stopping || r.running >= r.config.Parallel {
		r.mu.Unlock()
		return false
	}
	run := r.beginLocked(id, claim)
	r.runs.Add(1)
	r.mu.Unlock() // before the goroutine's start, which may take a system call
	go func() {
		defer r.runs.Done()
		r.work(run, do)
	}()
	return true
}

// Free returns the number of runs that could begin now.
func (r *Runner) Free() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopping {
		return 0
	}
	return r.config.Parallel - r.running
}

// NewClaim returns a claim of this node.
func (r *Runner) NewClaim() Claim { return Claim{rand.Uint64() | 1, r.config.Node.ID().UID} }

// Admit reports whether an entity's run may take over work whose last runs, lost in number, have ended
// with their process. If not, the entity is added again later.
func (r *Runner) Admit(id string, lost int) bool {
	if lost < suspectFrom {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.known[id].running && r.suspects.admit(suspect{r, id}, lost)
}

// Survived reports that an entity's run has made progress. Its end counts as that too.
func (r *Runner) Survived(id string) {
	for _, next := range r.suspects.release(suspect{r, id}) {
		next.runner.Add(next.id)
	}
}

// Rescan looks for marked work now.
func (r *Runner) Rescan() { wake.Signal(r.finder.requested) }

func (r *Runner) enqueueLocked(id string, to lane) {
	q := &r.lanes[to]
	e := entry{lane: to, queued: q.ids.PushBack(id)}
	if id == offerID { // before the entities whose permits it is to get back
		q.ids.MoveToFront(e.queued)
	}
	r.known[id] = e
	q.bytes += len(id)
	r.countQueuedLocked()
}

// dequeueLocked takes an entity out of its lane, if it is in one.
func (r *Runner) dequeueLocked(id string) {
	if e := r.known[id]; e.queued != nil {
		r.lanes[e.lane].ids.Remove(e.queued)
		r.lanes[e.lane].bytes -= len(id)
		r.countQueuedLocked()
	}
}

func (r *Runner) countQueuedLocked() {
	r.queued.Store(int64(r.lanes[ordinary].ids.Len() + r.lanes[permitted].ids.Len()))
}

// beginLocked gives the run a slot if one is free.
func (r *Runner) beginLocked(id string, claim Claim) Run {
	run := Run{Claim: claim, ID: id, NoSlot: r.running >= r.config.Parallel, Working: r.working, Reporting: r.reporting, Calling: r.calling}
	r.known[id] = entry{running: true}
	r.countLocked(run, 1)
	return run
}

func (r *Runner) countLocked(run Run, change int) {
	if run.NoSlot {
		r.spare += change
	} else {
		r.running += change
	}
}

func (r *Runner) work(run Run, do func(Run)) {
	for more := true; more; do = r.doUnlessMoved {
		do(run)
		r.Survived(run.ID)
		id := run.ID
		var found bool
		run, more, found = r.next(run, r.Permits.Has(id))
		if found && !r.moved(id) {
			r.found(id)
		}
	}
}

func (r *Runner) do(run Run) {
	if run.ID == offerID {
		r.Permits.offerSlot(run.Working)
	} else {
		r.config.Do(run)
	}
}

func (r *Runner) doUnlessMoved(run Run) {
	if run.ID != offerID && r.moved(run.ID) {
		r.Permits.Drop(run.ID)
	} else {
		r.do(run)
	}
}

// next ends a run and begins the next queued one, if any. limited means that the first waits for a permit, and
// found that only a scan has asked for its repetition.
func (r *Runner) next(ended Run, limited bool) (next Run, more, found bool) {
	r.mu.Lock()
	if end, awaited := r.ends[ended.ID]; awaited {
		defer close(end) // after the unlock, since waking a goroutine may take a system call
		delete(r.ends, ended.ID)
	}
	defer r.mu.Unlock()
	r.countLocked(ended, -1)
	if again := r.known[ended.ID].lane; again != 0 {
		r.enqueueLocked(ended.ID, again)
	} else {
		found = r.known[ended.ID].found
		delete(r.known, ended.ID)
	}
	if q := &r.lanes[ordinary]; r.overflow && q.ids.Len() < maxQueued/2 && q.bytes < maxQueuedBytes/2 {
		r.overflow = false
		wake.Signal(r.finder.requested)
	}
	if ended.ID == offerID {
		r.queueNext = false
	}
	next, more = r.beginNextLocked(limited)
	r.dispatchLocked()
	return next, more, found
}

// dispatchLocked starts all the runs that can begin.
func (r *Runner) dispatchLocked() {
	for {
		run, more := r.beginNextLocked(false)
		if !more {
			return
		}
		r.runs.Go(func() { r.work(run, r.doUnlessMoved) })
	}
}

func (r *Runner) beginNextLocked(asking bool) (_ Run, more bool) {
	free := r.running < r.config.Parallel
	from := urgent
	switch {
	case r.stopping:
		return Run{}, false
	case free && r.Queued() > 0:
		from = r.nextLaneLocked(asking)
	case r.lanes[urgent].ids.Len() == 0, !free && r.spare >= spareRuns:
		return Run{}, false
	}
	id := r.lanes[from].ids.Front().Value.(string)
	r.dequeueLocked(id)
	return r.beginLocked(id, r.NewClaim()), true
}

// nextLaneLocked gives a slot to the two lanes in turn. While runs only ask for permits, it prefers those that have
// yet to ask, because a limit can be fair only to the work that it knows.
func (r *Runner) nextLaneLocked(asking bool) lane {
	anyPermitted := r.lanes[permitted].ids.Len() > 0
	if anyPermitted && r.passedOver.IsZero() {
		r.passedOver = time.Now()
	}
	queueFirst := r.queueNext || asking && time.Since(r.passedOver) < askFor
	if anyPermitted && (r.lanes[ordinary].ids.Len() == 0 || !queueFirst) {
		r.queueNext, r.passedOver = true, time.Time{}
		return permitted
	}
	r.queueNext = false
	return ordinary
}

// Await returns once this node has no run for an entity, or after limit or the end of ctx.
func (r *Runner) Await(ctx context.Context, id string, limit time.Duration) {
	fresh := make(chan struct{}) // outside the lock, since an allocation may have to help the collector
	r.mu.Lock()
	end := r.ends[id]
	if end == nil && r.known[id].running {
		end = fresh
		r.ends[id] = end
	}
	r.mu.Unlock()
	if end != nil {
		wake.SleepUnless(ctx, end, limit)
	}
}

// Queued returns the number of entities that wait for a slot.
func (r *Runner) Queued() int { return int(r.queued.Load()) }
