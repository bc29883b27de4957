package jobs

import (
	"cmp"
	"context"
	"crypto/rand"
	"time"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/pace"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	// FewRows is how many rows are cheaper to read again than to keep track of.
	FewRows = 100

	pausePerRow  = 100 * time.Millisecond
	queryTimeout = 10 * time.Second
	maxRest      = 10 * time.Second
)

// Interval returns the time between two passes that read the same rows. It is at least every, and
// limits them to ten rows a second, unless that would exceed longest.
func Interval(rows int, every, longest time.Duration) time.Duration {
	return max(every, min(time.Duration(rows-FewRows)*pausePerRow, longest))
}

// A Node is what a job needs of its node.
type Node interface {
	Name() string
	Store() store.Store
	Done() <-chan struct{}
}

// A Job is work that a node repeats in the background.
type Job struct {
	Name  string        // its label in the metrics; a job without one is not counted
	Every time.Duration // the pause after a pass
	First time.Duration // the pause before the first pass; Every if 0
	// Rest is the pause after a query, as a multiple of its duration. With 19, the job keeps a
	// connection busy for at most 5 % of the time.
	Rest time.Duration
	// PerType makes the job take turns with others, so that the load does not grow with the number of types.
	PerType bool
	// ForCalls makes the job run on a node that only calls too. That node leaves all others to the members.
	ForCalls bool
	// Finds names the problems that the job looks for, if any. [Unchecked] lists it until a pass is complete.
	Finds string
}

// Run repeats pass until the node ends.
func (j Job) Run(n Node, pass func(*Pass)) {
	if observe.Of(n).Jobs.CallOnly && !j.ForCalls || observe.IsDryRun(n.Store()) {
		return
	}
	ctx, checked := wake.Context(n.Done()), firstChecksOf(n).expect(j.Finds)
	for pause := cmp.Or(j.First, j.Every); pace.Sleep(n, pause, n.Done()); {
		if j.PerType {
			select {
			case <-observe.Of(n).Chores.Turn(n):
			case <-n.Done():
				return
			}
		}
		p := j.Begin(ctx, n)
		pass(p)
		if !p.Incomplete {
			checked()
		}
		pause = max(p.Next, p.rest)
	}
}

// Begin returns one pass, for a job that events start.
func (j Job) Begin(ctx context.Context, n Node) *Pass {
	p := &Pass{Next: j.Every, job: j, node: n, ctx: ctx}
	if j.Name != "" {
		p.meter = observe.Of(n).Jobs.Meter(j.Name)
	}
	return p
}

// A Pass is one execution of a job. One goroutine uses it.
type Pass struct {
	Next time.Duration // the pause after this pass, which may change it
	Rows int           // that its queries have returned or changed
	// Incomplete means that it may have missed a problem. A query that fails sets it.
	Incomplete bool

	job   Job
	node  Node
	ctx   context.Context
	meter *observe.JobMeter
	rest  time.Duration // owed for the last query
}

// Context returns the context of the pass. Under [Job.Run], it ends with the node.
func (p *Pass) Context() context.Context { return p.ctx }

// Query makes one request to the store, after the rest that the previous one has earned.
func (p *Pass) Query(request func(context.Context) (rows int, err error)) error {
	if p.rest > 0 {
		wake.Sleep(p.ctx, p.rest)
	}
	ctx, cancel := context.WithTimeout(p.ctx, queryTimeout)
	defer cancel()
	began := time.Now()
	rows, err := request(ctx)
	took := time.Since(began)
	if p.meter != nil {
		p.meter.Add(rows, took, err)
	}
	p.Rows += rows
	p.Incomplete = p.Incomplete || err != nil
	p.rest = 0
	if err == nil { // a timeout during an outage must not delay the recovery
		p.rest = min(p.job.Rest*took, maxRest)
	}
	return err
}

// Exclusively calls work if this node gets a lease, which keeps all nodes from doing so again for the
// time turn. work may return a longer pause. The lease only saves effort: work must be safe to overlap.
func (p *Pass) Exclusively(lease string, turn time.Duration, work func() (pause time.Duration)) {
	db, owner := p.node.Store(), rand.Text()
	var held store.LeaseState
	err := p.Query(func(ctx context.Context) (_ int, err error) {
		held, err = db.Acquire(ctx, lease, owner, turn)
		if driver.Refused(err) {
			return 0, nil
		}
		return 0, err
	})
	if err != nil || held.Owner != owner {
		return
	}
	pause := work()
	if pause > turn {
		_ = p.Query(func(ctx context.Context) (int, error) { // a failure only brings the next pass forward
			_, err := db.Renew(ctx, lease, owner, held.Token, pause)
			return 0, err
		})
	}
}
