// Package work runs slow work beside the durable entities of one type.
//
// An entity with work to do has a marker: a reminder that is due at [Marker]. It sets and cancels
// the marker in commits that it makes anyway. A [Runner] finds the markers of its node's entities
// when shards arrive or members leave, so work resumes without traffic.
//
// A [Run] is not tied to its entity's shard. It claims the work by calling the entity, which stores
// the run's [Claim] and refuses the result of any other. So a shard can move, or its entity be
// passivated, while the work goes on.
package work

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
)

// ErrStopping is the cause of a run's context when its node leaves or ends.
var ErrStopping = errors.New("the node is stopping")

const (
	maxQueued      = 1 << 17 // the rest is found again by its markers
	maxQueuedBytes = 16 << 20
	askFor         = time.Second     // for which runs that ask for permits go before those that have one
	leaveGrace     = 5 * time.Second // for runs to finish by themselves
	leaveReport    = 2 * time.Second // for interrupted runs to say so
)

// A Node is what a Runner needs of its node. Only a *troupe.Node has other members.
type Node interface {
	ID() troupe.ID
	Name() string
	Store() store.Store
	Log() *slog.Logger
	Done() <-chan struct{}
	Component(key any, create func() any) any
}

// A Config describes the work of one entity type on one node.
type Config struct {
	Node     Node // its store must be a store.Inbox
	Type     string
	Parallel int
	// Locate is shard.Local.Locate.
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
	// Working ends with ErrStopping when the work should be interrupted. Reporting ends later.
	Working, Reporting context.Context
}

// A Runner has at most one run for each entity, and at most Config.Parallel in all.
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
	runs       sync.WaitGroup

	mu         sync.Mutex
	known      map[string]status
	ends       map[string]chan struct{} // of the runs that are awaited
	queue      []string
	bytes      int      // of queue
	permitted  []string // entities with a permit; they take turns with queue, and Permits bounds them
	queueNext  bool
	passedOver time.Time // since when permitted has been; see dequeueLocked
	running    int
	overflow   bool // an entity was left to the finder
	stopping   bool
}

type status uint8

const (
	queued status = iota + 1
	queuedPermitted
	running
	again // running, and added since
	againPermitted
)

// New returns a Runner. Call Start once Config.Locate and Config.Do work.
func New(c Config) *Runner {
	r := &Runner{config: c, known: map[string]status{}, ends: map[string]chan struct{}{}, departures: newDepartures(c.Node, c.Type)}
	r.cluster, _ = c.Node.(*troupe.Node)
	r.suspects = suspectsOf(c.Node)
	r.reporting, r.abandon = context.WithCancel(context.Background())
	r.working, r.interrupt = context.WithCancelCause(context.Background())
	r.Permits = newPermits(r)
	r.finder = finder{Config: c, db: c.Node.Store().(store.Inbox), requested: make(chan struct{}, 1), found: r.found, members: r.members}
	r.finder.scanning = func() { r.Permits.dropIf(r.moved) }
	return r
}

func (r *Runner) found(id string) (more bool) {
	if r.Permits.has(id) {
		return true
	}
	_, accepted := r.add(id, false)
	return accepted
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
		var last []int64
		r.cluster.Subscribe(func(v *troupe.View) {
			if now := live(v); !slices.Equal(now, last) {
				last = now
				r.finder.request()
			}
		})
	}
	go r.finder.run(r.working)
	go func() {
		<-r.config.Node.Done()
		r.stop()
		r.interrupt(ErrStopping)
		r.abandon()
	}()
	return nil
}

// Observer returns the shard.Type.Observe of the entities. It also calls next, which may be nil.
func (r *Runner) Observer(next func(shard.Event)) func(shard.Event) {
	return func(e shard.Event) {
		if e.Kind == shard.HomeLearned {
			r.learnHome(e.Node)
		}
		if next != nil {
			next(e)
		}
	}
}

func (r *Runner) learnHome(home troupe.ID) {
	if waiting, _ := r.Permits.counts(); waiting > 0 || home == r.config.Node.ID() {
		r.finder.request()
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

// Alive reports whether the node of a claim is still a member.
func (r *Runner) Alive(c Claim) bool {
	return c.Node == r.config.Node.ID().UID || slices.Contains(r.members(), c.Node)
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
	claim, accepted := r.add(id, false)
	if !accepted {
		r.Permits.Drop(id) // or the finder would pass it over
	}
	return claim
}

// addPermitted is Add for an entity that holds a permit, and so must not wait behind a backlog.
func (r *Runner) addPermitted(id string) { r.add(id, true) }

func (r *Runner) add(id string, permitted bool) (_ Claim, accepted bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch s := r.known[id]; {
	case r.stopping:
		return Claim{}, false
	case permitted && s >= running:
		r.known[id] = againPermitted
	case permitted && s == queued:
		i := slices.Index(r.queue, id)
		r.queue, r.bytes = slices.Delete(r.queue, i, i+1), r.bytes-len(id)
		r.known[id], r.permitted = queuedPermitted, append(r.permitted, id)
	case s == running:
		r.known[id] = again
	case s != 0:
	case r.running < r.config.Parallel:
		r.running++
		run := r.beginLocked(id, r.NewClaim())
		r.runs.Go(func() { r.work(run, r.config.Do) })
		return run.Claim, true
	case permitted:
		r.known[id], r.permitted = queuedPermitted, append(r.permitted, id)
	case len(r.queue) >= maxQueued || r.bytes >= maxQueuedBytes:
		r.overflow = true
		return Claim{}, false
	default:
		r.enqueueLocked(id)
	}
	return Claim{}, true
}

// Try calls do in place of Config.Do, with the given claim, if it can do so at once.
func (r *Runner) Try(id string, claim Claim, do func(Run)) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopping || r.known[id] != 0 || r.running >= r.config.Parallel {
		return false
	}
	r.running++
	run := r.beginLocked(id, claim)
	r.runs.Go(func() { r.work(run, do) })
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
	return r.known[id] >= running && r.suspects.admit(suspect{r, id}, lost)
}

// Survived reports that an entity's run has made progress. Its end counts as that too.
func (r *Runner) Survived(id string) {
	for _, next := range r.suspects.release(suspect{r, id}) {
		next.runner.Add(next.id)
	}
}

// Rescan looks for marked work now.
func (r *Runner) Rescan() { r.finder.request() }

func (r *Runner) enqueueLocked(id string) {
	r.known[id], r.queue, r.bytes = queued, append(r.queue, id), r.bytes+len(id)
}

func (r *Runner) beginLocked(id string, claim Claim) Run {
	r.known[id] = running
	return Run{claim, id, r.working, r.reporting}
}

func (r *Runner) work(run Run, first func(Run)) {
	for first(run); ; {
		r.Survived(run.ID)
		var more bool
		run, more = r.next(run.ID, r.Permits.has(run.ID))
		if !more {
			return
		}
		if r.moved(run.ID) {
			r.Permits.Drop(run.ID)
		} else {
			r.config.Do(run)
		}
	}
}

// next ends an entity's run and begins the next queued one, if any. limited means that it waits for a permit.
func (r *Runner) next(ended string, limited bool) (_ Run, more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if end, awaited := r.ends[ended]; awaited {
		close(end)
		delete(r.ends, ended)
	}
	switch r.known[ended] {
	case again:
		r.enqueueLocked(ended)
	case againPermitted:
		r.known[ended], r.permitted = queuedPermitted, append(r.permitted, ended)
	default:
		delete(r.known, ended)
	}
	if r.overflow && len(r.queue) < maxQueued/2 && r.bytes < maxQueuedBytes/2 {
		r.overflow = false
		r.finder.request()
	}
	if len(r.queue)+len(r.permitted) == 0 || r.stopping {
		r.running--
		return Run{}, false
	}
	return r.beginLocked(r.dequeueLocked(limited), r.NewClaim()), true
}

// dequeueLocked takes from the two queues in turn. While runs only ask for permits, it prefers those that have
// yet to ask, because a limit can be fair only to the work that it knows.
func (r *Runner) dequeueLocked(asking bool) (id string) {
	if len(r.permitted) > 0 && r.passedOver.IsZero() {
		r.passedOver = time.Now()
	}
	queueFirst := r.queueNext || asking && time.Since(r.passedOver) < askFor
	if len(r.permitted) > 0 && (len(r.queue) == 0 || !queueFirst) {
		id, r.permitted, r.queueNext, r.passedOver = r.permitted[0], r.permitted[1:], true, time.Time{}
		return id
	}
	id = r.queue[0]
	r.queue, r.bytes, r.queueNext = r.queue[1:], r.bytes-len(id), false
	return id
}

// Await returns once this node has no run for an entity, or after limit or the end of ctx.
func (r *Runner) Await(ctx context.Context, id string, limit time.Duration) {
	r.mu.Lock()
	end := r.ends[id]
	if end == nil && r.known[id] >= running {
		end = make(chan struct{})
		r.ends[id] = end
	}
	r.mu.Unlock()
	if end != nil {
		select {
		case <-end:
		case <-time.After(limit):
		case <-ctx.Done():
		}
	}
}

// Queued returns the number of entities that wait for a run.
func (r *Runner) Queued() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.queue) + len(r.permitted)
}

func (r *Runner) isStopping() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stopping
}

func (r *Runner) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopping = true
}

// leave lets the runs finish for a while, and then interrupts them. It never fails the leave,
// because another node resumes what is left.
func (r *Runner) leave(ctx context.Context) error {
	r.stop()
	r.Permits.dropIf(func(string) bool { return true })
	ended := make(chan struct{})
	go func() {
		r.runs.Wait()
		close(ended)
	}()
	wait := func(limit time.Duration) (done bool) {
		if deadline, ok := ctx.Deadline(); ok {
			limit = min(limit, time.Until(deadline)/2)
		}
		select {
		case <-ended:
			return true
		case <-time.After(limit):
			return false
		}
	}
	view := r.cluster.View()
	if slices.ContainsFunc(view.Members, func(m troupe.Member) bool { return m.ID != view.Self && m.Status == troupe.Up }) {
		wait(leaveGrace) // without another node, no entity is left to take a result
	}
	r.interrupt(ErrStopping)
	if !wait(leaveReport) {
		limited, cancel := context.WithTimeout(ctx, leaveReport)
		defer cancel()
		if err := r.departures.add(limited, view.Self.UID); err != nil {
			r.config.Node.Log().Warn("interrupted work will count as lost in a crash", slog.String("type", r.config.Type), slog.Any("error", err))
		}
	}
	r.abandon()
	return nil
}
