package postgres

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	// A shared request gives up early, so that its calls have time for requests of their own.
	sharedLockWait = 100 * time.Millisecond
	sharedTimeout  = 400 * time.Millisecond // or half of the batches' own, if that is more

	// sharedAnswers bounds the bytes that a shared read returns. Each question gets an equal share.
	sharedAnswers = 8 << 20
)

// sharedRequests lets the concurrent calls of all types share their requests, since the fixed cost of one is that of about
// twenty rows. Commits, reads and claims do not wait for each other. A call that a shared request cannot serve makes its own.
type sharedRequests struct {
	pool                   *pool
	timeout                time.Duration // of any statement
	aloneFor               time.Duration
	commits, reads, claims batch.Combiner
}

func newSharedRequests(p *pool, timeout time.Duration) *sharedRequests {
	s := &sharedRequests{pool: p, timeout: timeout, aloneFor: batch.AloneFor}
	s.commits.Prepare, s.reads.Prepare, s.claims.Prepare = s.prepareCommits, s.prepareReads, s.prepareClaims
	return s
}

// do is Combiner.Do. A caller that gives up on a shared request gets the same diagnosis as from one of its own.
func (s *sharedRequests) do(ctx context.Context, c *batch.Combiner, call *batch.Call, alone func() error) error {
	err := c.Do(ctx, call, alone)
	if err != nil && err == ctx.Err() { //nolint:errorlint // a wrapped error has been explained
		return s.pool.health.explain(err)
	}
	return err
}

func (s *sharedRequests) script(timeout time.Duration) *script {
	q := shortScript(min(timeout, s.timeout))
	q.add(`SET LOCAL lock_timeout = $1`, milliseconds(sharedLockWait))
	return q
}

// send runs a script. If the server or the connection has failed, that is the answer to the calls. An error of the statement
// may be the fault of just one, and leaves them unanswered.
func (s *sharedRequests) send(ctx context.Context, q *script, calls []*batch.Call) error {
	err := s.pool.run(ctx, q)
	if _, fromServer := errors.AsType[*pgconn.PgError](err); err != nil && !fromServer {
		for _, c := range calls {
			c.Answer(err)
		}
	}
	return err
}

// sendRepeatable runs a script whose calls can safely be made again. It gives up soon after the server would have, so a
// connection that freezes delays them only briefly.
func (s *sharedRequests) sendRepeatable(ctx context.Context, q *script) error {
	ctx, cancel := context.WithTimeout(ctx, 3*sharedTimeout)
	defer cancel()
	return s.pool.run(ctx, q)
}

func (s *sharedRequests) prepareCommits(calls []*batch.Call) func(context.Context) {
	var included []*batch.Call
	var attempts []*attempt
	others, timeout := independent{users: make(map[resource]user, 4*len(calls))}, s.timeout
	for _, c := range calls {
		a := c.Item.(*attempt)
		others.cluster = cmp.Or(others.cluster, a.batch.TypeID().Cluster)
		fits := others.add(a)
		if fits {
			included, attempts = append(included, c), append(attempts, a)
			timeout = min(timeout, sharedPartOf(a.batch.Timeout))
		}
	}
	r, q := newRequest(attempts...), s.script(timeout)
	o := r.addTo(q)
	return func(ctx context.Context) {
		err := s.send(ctx, q, included)
		for _, a := range attempts {
			a.sharedTooSlowly.Store(hasCode(err, codeCancelled))
		}
		if err != nil || o.verdict != applied {
			return
		}
		r.divide(o)
		for _, c := range included {
			c.Answer(nil)
		}
	}
}

// sharedPartOf returns how much of a batch's timeout a shared request may use.
func sharedPartOf(timeout time.Duration) time.Duration { return max(timeout/2, sharedTimeout) }

// A reading is one call's part of a read.
type reading struct {
	cluster    string
	ask        func(*questions)
	incomplete bool // an answer has exceeded its share
}

// read has n questions answered. If a shared request fails, ask is called again and must discard the earlier answers. After an
// error, answers may still arrive.
func (s *sharedRequests) read(ctx context.Context, cluster string, kind batch.Kind, n int, ask func(*questions)) error {
	one := &reading{cluster: cluster, ask: ask}
	return s.do(ctx, &s.reads, &batch.Call{Item: one, Rows: n, Kind: kind}, func() error {
		all, q := &questions{cluster: cluster}, shortScript(s.timeout)
		all.add(one)
		share := math.MaxInt32
		if all.ifLarge != nil {
			share = sharedAnswers / n
		}
		all.addTo(q, share)
		return s.pool.run(ctx, q)
	})
}

func (s *sharedRequests) prepareReads(calls []*batch.Call) func(context.Context) {
	var included []*batch.Call
	all, q := &questions{cluster: calls[0].Item.(*reading).cluster}, s.script(2*sharedTimeout)
	for _, c := range calls {
		if one := c.Item.(*reading); one.cluster == all.cluster {
			all.add(one)
			included = append(included, c)
		}
	}
	all.addTo(q, sharedAnswers/max(len(all.asked), 1))
	return func(ctx context.Context) {
		err := s.sendRepeatable(ctx, q)
		for _, c := range included {
			if err == nil && !c.Item.(*reading).incomplete {
				c.Answer(nil)
			}
		}
	}
}

// A claim has the shard's fence once it is answered.
type claim struct {
	driver.Ownership
	fence driver.Fence
}

func (s *sharedRequests) prepareClaims(calls []*batch.Call) func(context.Context) {
	var list rows
	var included, claimed []*batch.Call
	cluster, seen := calls[0].Item.(*claim).Shard.Cluster, map[driver.Shard]bool{}
	for _, c := range calls {
		if one := c.Item.(*claim); one.Shard.Cluster == cluster && !seen[one.Shard] {
			seen[one.Shard] = true
			list.row().tenure(one.Ownership)
			included = append(included, c)
		}
	}
	var place int
	var epoch driver.Epoch
	q := s.script(sharedTimeout)
	call := functionCall{"journal_claim_all", argumentList{cluster, list}}
	q.addCall(`SELECT * FROM $1`, call).into(&place, &epoch.Term, &epoch.N).each(func() {
		included[place-1].Item.(*claim).fence.Epoch = epoch
		claimed = append(claimed, included[place-1])
	})
	return func(ctx context.Context) {
		if err := s.sendRepeatable(ctx, q); err != nil {
			return
		}
		for _, c := range claimed {
			c.Answer(nil)
		}
	}
}
