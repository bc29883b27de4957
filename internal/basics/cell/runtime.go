package cell

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/scheduler"
)

// A Runtime is what all cells of one actor system share. It is safe for concurrent use.
type Runtime struct {
	System any // the *actor.System that owns it
	// Observers is positive while the handlers of managed cells are observed by interceptors or metrics.
	Observers atomic.Int32

	scheduler *scheduler.Scheduler
	gate      *Gate     // pauses all cells
	start     time.Time // the origin of Now
	// ended is a cancelled scope. The incarnations that end without having needed their own share it,
	// which spares most actors that allocation.
	ended *Scope
	root  *Core
}

// NewRuntime returns a runtime without cells.
func NewRuntime(system any, gate *Gate) *Runtime {
	r := &Runtime{System: system, scheduler: scheduler.New(), gate: gate, start: time.Now(), ended: newScope()}
	r.ended.cancel()
	r.root = &Core{Kind: &Kind{Runtime: r}, phase: Running}
	return r
}

// Root returns the parent of the top-level actors.
func (r *Runtime) Root() *Core { return r.root }

// Now returns the time since the runtime's start, by the monotonic clock.
func (r *Runtime) Now() time.Duration { return time.Since(r.start) }

// Scheduler returns what runs the cells.
func (r *Runtime) Scheduler() *scheduler.Scheduler { return r.scheduler }

// Workers returns the number of goroutines that run cells or wait to.
func (r *Runtime) Workers() int { return r.scheduler.Workers() }

// Stop asks all cells to stop, and refuses new ones. The channel is closed when they and the workers
// have ended. Stop may be called again.
func (r *Runtime) Stop() (done <-chan struct{}) {
	Family{r.root}.stopRoot()
	return r.scheduler.Done()
}

// maxBlockers is the number of actors that Blockers names.
const maxBlockers = 10

// Blockers describes what a stop is still waiting for.
func (r *Runtime) Blockers() string {
	all := Family{r.root}.appendBlockers(nil)
	if len(all) == 0 {
		return "waiting for workers"
	}
	if more := len(all) - maxBlockers; more > 0 {
		all = append(all[:maxBlockers], fmt.Sprintf("and %d more", more))
	}
	return "waiting for " + strings.Join(all, ", ")
}
