package ring

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// maxBatch is the largest number of shards in one request.
const maxBatch = 1000

// requests is the queue of requests to the store. It has two invariants:
//
//   - At most one request is in flight, because an answer says nothing about a request that could
//     overtake it. A table therefore shows the result of all this node's earlier requests.
//   - Releases go first, because other nodes wait for them. Acquisitions follow, and then reads.
//
// A lock stays in its queue until the store has answered, so a failed request is repeated.
type requests struct {
	minGap time.Duration // the shortest time between two reads, or two attempts
	maxGap time.Duration // the longest time between two attempts

	inFlight  Request
	toRelease map[string]protocol.Epoch
	toAcquire map[string]struct{}
	minTerm   uint64 // for the next acquisition; zero unless a restored store has lost a term

	readDue    time.Time // when to read the table; zero for never
	lastReadAt time.Time // when the latest read was sent

	retryAt      time.Time // after a failure, no request is sent before this time
	gap          time.Duration
	failingSince time.Time // zero while the store answers
	isOutage     bool      // more than one request has failed since then
	cause        string    // of the latest failure
}

func newRequests(set *Settings) requests {
	return requests{
		minGap: min(set.Poll/10, set.tickInterval()), maxGap: set.Poll,
		toRelease: map[string]protocol.Epoch{}, toAcquire: map[string]struct{}{},
	}
}

func (r *requests) acquire(shard string) { r.toAcquire[shard] = struct{}{} }

func (r *requests) release(t protocol.Tenure) { r.toRelease[t.Shard] = t.Epoch }

// remove takes a shard out of both queues.
func (r *requests) remove(shard string) {
	delete(r.toRelease, shard)
	delete(r.toAcquire, shard)
}

// requireTerm makes the next acquisition raise the ring's term to at least this one.
func (r *requests) requireTerm(term uint64) { r.minTerm = max(r.minTerm, term) }

// termRaised records that an acquisition has succeeded, and has thereby raised the term.
func (r *requests) termRaised() { r.minTerm = 0 }

// readBy schedules a read for no later than t, but keeps the minimum gap after the previous one.
func (r *requests) readBy(t time.Time) {
	t = timing.Later(t, r.lastReadAt.Add(r.minGap))
	r.readDue = timing.Earliest(r.readDue, t)
}

// readNow schedules a read even if the previous one has only just been sent.
func (r *requests) readNow(now time.Time) { r.readDue = now }

// endBackoff allows the next request at once.
func (r *requests) endBackoff() { r.retryAt = time.Time{} }

// isAcquiring reports whether an acquisition is in flight.
func (r *requests) isAcquiring() bool {
	_, ok := r.inFlight.(AcquireLocks)
	return ok
}

// next returns the request to send now, or nil. token is that of this node's lease, or zero.
func (r *requests) next(now time.Time, self member.ID, token uint64) Request {
	if r.inFlight != nil || now.Before(r.retryAt) {
		return nil
	}
	switch {
	case token != 0 && len(r.toRelease) > 0:
		r.inFlight = r.nextRelease(self.String(), token)
	case token != 0 && len(r.toAcquire) > 0:
		r.inFlight = AcquireLocks{Token: token, Shards: firstBatch(r.toAcquire), MinTerm: r.minTerm}
	case timing.Due(r.readDue, now):
		r.readDue, r.lastReadAt = time.Time{}, now
		r.inFlight = ReadTable{}
	}
	return r.inFlight
}

func (r *requests) nextRelease(runner string, token uint64) ReleaseLocks {
	request := ReleaseLocks{Token: token}
	for _, shard := range firstBatch(r.toRelease) {
		request.Locks = append(request.Locks, Lock{Shard: shard, Runner: runner, Token: token, Epoch: r.toRelease[shard]})
	}
	return request
}

func firstBatch[V any](queue map[string]V) []string {
	shards := sorting.Keys(queue)
	return shards[:min(len(shards), maxBatch)]
}

// wake returns when the next request is due. It is zero if there is none, or if one is in flight.
func (r *requests) wake() time.Time {
	switch {
	case r.inFlight != nil:
		return time.Time{}
	case len(r.toRelease) > 0 || len(r.toAcquire) > 0:
		return r.retryAt
	case r.readDue.IsZero():
		return time.Time{}
	}
	return timing.Later(r.readDue, r.retryAt)
}

// succeeded ends the request in flight, and returns it.
func (r *requests) succeeded(now time.Time, out *outbox) Request {
	if r.isOutage {
		out.emit(StoreRecovered{After: now.Sub(r.failingSince)})
	}
	request := r.inFlight
	r.inFlight, r.retryAt, r.gap = nil, time.Time{}, 0
	r.failingSince, r.isOutage, r.cause = time.Time{}, false, ""
	return request
}

// failed ends the request in flight. Its outcome is unknown, so it is repeated after a growing delay.
func (r *requests) failed(now time.Time, cause string, out *outbox) {
	if _, wasRead := r.inFlight.(ReadTable); wasRead {
		r.readBy(now)
	}
	r.inFlight, r.cause = nil, cause
	r.gap = min(max(2*r.gap, r.minGap), r.maxGap)
	r.retryAt = now.Add(r.gap)
	switch {
	case r.failingSince.IsZero():
		r.failingSince = now // one lost answer is not yet an outage
	case !r.isOutage:
		r.isOutage = true
		out.emit(StoreUnavailable{Cause: cause})
	}
}

// why returns the wait for the store, if the latest request has failed.
func (r *requests) why() (w member.Wait, isWaiting bool) {
	if r.failingSince.IsZero() {
		return member.Wait{}, false
	}
	return member.Wait{What: member.WaitStore, Why: "the store does not answer: " + r.cause, Since: r.failingSince}, true
}
