package swarm

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/troupe-go/troupe/entity"
)

// A callback is a kind of function that an application gives to the library.
type callback string

const (
	accountMethod     callback = "an account's method"
	tallyMethod       callback = "a tally's method"
	accountView       callback = "a view"
	beaconHandler     callback = "a beacon's handler"
	activation        callback = "an activation"
	deactivation      callback = "a cleanup"
	presenceHandler   callback = "a presence handler"
	afterCommit       callback = "an after-commit effect"
	jobFunction       callback = "a task or a step"
	stepFunction      callback = "a step"
	compensation      callback = "a compensation"
	projectionHandler callback = "a projection's handler"
	admission         callback = "the admission of a connection"
	sweepSource       callback = "a sweep's source"
	legFunction       callback = "a trip's step"
	workflowFunction  callback = "a workflow's function"
	eventHandler      callback = "an event's handler"
	indexFunction     callback = "an index's function"
	authenticator     callback = "an authenticator"
)

// A defect is a way in which a callback misbehaves while a fault lasts.
type defect string

const (
	isSlow defect = "is slow"
	fails  defect = "fails"  // with a temporary error
	panics defect = "panics" // in every call
	waits  defect = "waits"  // until its context ends, and then returns the context's error
	hangs  defect = "hangs"  // whatever its context says, and then goes on
)

// defectsOf lists the defects after which all work must still complete. A durable method that keeps
// panicking rightly makes dead letters, so the feature "flaky" plans single panics instead. A run that
// stalls is retried by an operator.
var defectsOf = []struct {
	callback callback
	defects  []defect
}{
	{accountMethod, []defect{isSlow, fails, fails, waits, hangs}},
	{tallyMethod, []defect{isSlow, fails, fails, waits, hangs}},
	{accountView, []defect{isSlow, fails, hangs}},
	{beaconHandler, []defect{isSlow, fails, panics, waits, hangs}},
	{activation, []defect{isSlow, fails, waits, hangs}},
	{deactivation, []defect{isSlow, panics, hangs}},
	{presenceHandler, []defect{isSlow, fails, waits, hangs}},
	{afterCommit, []defect{isSlow, panics, waits, hangs}},
	{jobFunction, []defect{isSlow, fails, waits, hangs}},
	{stepFunction, []defect{panics}},
	{compensation, []defect{isSlow, fails, waits, hangs}},
	{projectionHandler, []defect{isSlow, fails, panics, waits, hangs}},
	{admission, []defect{isSlow, fails, waits, hangs}},
	{sweepSource, []defect{isSlow, fails, waits, hangs}},
	{legFunction, []defect{isSlow, fails, waits, hangs}},
	{workflowFunction, []defect{isSlow, hangs}},
	{eventHandler, []defect{isSlow, hangs}},
	{indexFunction, []defect{isSlow, hangs}},
	{authenticator, []defect{isSlow, waits}},
}

const allNodes = -1

// hangPoll is how long a callback may hang beyond the end of its fault.
const hangPoll = 500 * time.Millisecond

// A callbackFault gives one kind of callback a defect until a time, on one node or on allNodes.
type callbackFault struct {
	callback callback
	defect   defect
	node     int
	from     time.Time
	until    time.Time
}

var errDefect = fmt.Errorf("%w: a planned defect", entity.ErrTemporary)

// breakCallbacks gives about a quarter of the callbacks a defect, as the outage of a service that they use would.
func (sim *simulation) breakCallbacks(s fault, end time.Time) {
	random := rand.New(rand.NewPCG(sim.seed, uint64(s.at)))
	for _, of := range defectsOf {
		if random.IntN(4) > 0 {
			continue
		}
		f := callbackFault{of.callback, pick(random, of.defects...), pick(random, s.node, allNodes, allNodes), time.Now(), end}
		sim.eventf("", "%s %s on node %d", f.callback, f.defect, f.node)
		sim.locked(func() { sim.callbackFaults = append(sim.callbackFaults, f) })
	}
}

// misbehave acts out the current defect of a callback, if it has one. The callback must return the error if it can.
func (a *app) misbehave(ctx context.Context, c callback) error {
	var f callbackFault
	a.locked(func() {
		i := slices.IndexFunc(a.callbackFaults, func(f callbackFault) bool {
			return f.callback == c && (f.node == allNodes || f.node == a.index) && time.Now().Before(f.until)
		})
		if i >= 0 {
			f = a.callbackFaults[i]
			a.counts[fmt.Sprint("a callback ", f.defect)]++
		}
	})
	switch f.defect {
	case isSlow:
		time.Sleep(1200 * time.Millisecond) // many of the library's shortcuts end after a second
	case fails:
		return errDefect
	case panics:
		panic("a planned panic")
	case waits:
		return sleep(ctx, time.Until(f.until))
	case hangs: // the end of its process ends it, as it would end a real one
		a.await(time.Until(f.until), hangPoll, a.conn.Dead.Load)
	}
	return nil
}
