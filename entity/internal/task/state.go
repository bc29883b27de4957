package task

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity/internal/builtin"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/erasure"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/storage/markertime"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

// workReminder names a task's one reminder, which is its marker or its next retry. The name is
// stored.
const workReminder = "work"

// reportWithin is how long after its timeout an attempt may still be reported. After that, another
// node may claim the task.
const reportWithin = time.Minute

// A state is the stored entity of one task. The zero value is a task that has ended. Its times are
// Unix microseconds.
type state struct {
	Request  message.Request `cbor:"1,keyasint"`
	Metadata string          `cbor:"2,keyasint,omitempty"` // of the interceptors, from the start
	Claim    work.Claim      `cbor:"3,keyasint"`           // of the running attempt; zero unless the task is running
	Expires  int64           `cbor:"4,keyasint,omitempty"` // when that claim ends
	Began    int64           `cbor:"5,keyasint,omitempty"` // when the first attempt began, or 0
	Waiting  bool            `cbor:"6,keyasint,omitempty"` // it waits for its retry, and has no claim
	Failures int             `cbor:"7,keyasint,omitempty"` // the attempts that have reported an error
	Lost     int             `cbor:"8,keyasint,omitempty"` // the consecutive attempts that were never reported
	Error    string          `cbor:"9,keyasint,omitempty"` // of the last attempt, quoted

	Streams map[string]writer `cbor:"10,keyasint,omitempty"` // those that it has opened, by name
}

var (
	_ engine.Creator    = (*state)(nil)
	_ erasure.TaskState = (*state)(nil)
)

// CreatedBy implements engine.Creator. A start has a new ID, so its entity need not be loaded.
func (*state) CreatedBy(method string) bool { return method == message.StartMethod }

// StartedBy implements erasure.TaskState. s may be nil.
func (s *state) StartedBy() message.Request {
	if s == nil {
		return message.Request{}
	}
	return s.Request
}

// An attempt is the answer to a claim. Its Number is 0 if there is nothing to do.
type attempt struct {
	Number   int
	Request  message.Request
	Metadata string
	Streams  []string `cbor:",omitempty"` // that earlier attempts have written
	Began    int64    `cbor:",omitempty"` // the first attempt; 0 if this is known to be that one
}

// A report ends an attempt. It has a value or an encoded error, unless the attempt was interrupted.
// The Go name is a part of the stored schema of its method, and must not change.
type report struct {
	Claim       work.Claim
	Value       []byte
	Error       []byte
	Permanent   bool
	After       time.Duration `cbor:",omitempty"` // the delay that the function has asked for
	Interrupted bool          // the node is stopping, so the attempt does not count
}

// A verdict is the answer to a report.
type verdict struct {
	Accepted bool
	Retry    time.Duration // 0 if the task has ended
}

// A call is one run of a method of a task's entity, on the node of an executor.
type call struct {
	*state
	*executor
	ctx running.Ctx
}

// method declares a method of the tasks' entities.
func method[A, R any](k *Kind, name string, f func(call, A) (R, error)) builtin.Op[A, R] {
	return builtin.Method(k.typ, name, func(s *state, c running.Ctx, arg A) (R, error) {
		e := k.slot(c.Site.Components).Load()
		<-e.ready
		return f(call{s, e, c}, arg)
	})
}

// start stores a new task. If the request has a claim, the caller's node may already be making the
// first attempt, and the task is running. A claim of this node without such an attempt is void.
func (t call) start(r message.Request) (spec.None, error) {
	claim, sent := r.Claim, time.Now().UnixMicro()
	r.Claim = nil
	*t.state = state{Request: r}
	if d := inbox.Current(t.ctx.Actor); d != nil {
		t.Metadata, sent = d.Metadata, min(d.Sent, sent)
	}
	local := t.locals.find(t.ctx.ID())
	if claim == nil || local == nil && claim.Node == t.self {
		return t.resume(spec.None{})
	}
	t.mark()
	t.Began = sent
	t.begin(*claim)
	if local != nil {
		t.ctx.AfterCommit(local.claimStored)
	} else {
		t.awaitConfirmation()
	}
	return spec.None{}, nil
}

// awaitConfirmation shortens the claim of another node, which may never have begun the attempt.
func (t call) awaitConfirmation() {
	id, runner := t.ctx.ID(), t.runner
	t.Expires = time.Now().Add(provisionalClaim).UnixMicro()
	if runner.Alive(t.Claim) {
		time.AfterFunc(provisionalClaim, func() { runner.Add(id) })
	} else {
		runner.Add(id)
	}
}

// mark sets the marker, in place of any retry.
func (t call) mark() {
	t.ctx.Remind(t.kind.retry.Bind(spec.None{}), workReminder, deliver.At(markertime.Of(t.kind.typ.Name, markertime.InProgress)), false)
}

// resume makes the task ready. If a slot is free, the same commit begins the attempt.
func (t call) resume(spec.None) (spec.None, error) {
	if t.Request.ID == "" {
		return spec.None{}, nil
	}
	t.Waiting = false
	t.mark()
	if t.Request.Need != nil {
		t.askPermit()
		return spec.None{}, nil
	}
	if claim := t.runner.Add(t.ctx.ID()); claim != (work.Claim{}) {
		t.begin(claim)
	}
	return spec.None{}, nil
}

// begin makes the task running under a claim.
func (t call) begin(claim work.Claim) {
	now := time.Now()
	t.Claim, t.Expires = claim, now.Add(t.kind.policy.Timeout+reportWithin).UnixMicro()
	if t.Began == 0 {
		t.Began = now.UnixMicro()
	}
}

// askPermit queues the task at its limit. With the permit, the executor calls claimPermitted.
func (t call) askPermit() {
	r := t.Request
	t.runner.Permits.Ask(t.ctx.ID(), work.Want{Subject: r.Subject(), Need: *r.Need, Since: r.Since, Age: r.Since, Retry: t.Failures > 0})
}

// claim is claimPermitted for an executor without a permit. If the task needs one, it asks for that
// instead.
func (t call) claim(claim work.Claim) (attempt, error) {
	if t.Request.Need == nil {
		return t.claimPermitted(claim)
	}
	if !t.Waiting && !t.runsElsewhere(claim) {
		t.askPermit()
	}
	return attempt{}, nil
}

// runsElsewhere reports whether a node other than that of a claim is making an attempt.
func (t call) runsElsewhere(claim work.Claim) bool {
	return t.Claim.Node != claim.Node && t.runner.Alive(t.Claim) && time.Now().UnixMicro() < t.Expires
}

// claimPermitted begins an attempt, unless another node is making one, or has left its report in
// the inbox. It can be repeated. The attempt of a node that has left in good order does not count
// as lost. After the first lost attempt, the next begins at once.
func (t call) claimPermitted(claim work.Claim) (attempt, error) {
	switch {
	case t.Request.ID == "" || t.Waiting:
		return attempt{}, nil
	case t.Claim == claim && time.Until(time.UnixMicro(t.Expires)) > provisionalClaim:
	case t.Claim == claim, t.Claim == work.Claim{}:
		t.begin(claim)
	case t.runsElsewhere(claim), t.runner.AwaitsPosted(t.ctx, t.ctx.ID(), t.Claim):
		return attempt{}, nil
	case !t.runner.Alive(t.Claim) && t.runner.Left(t.ctx, t.Claim):
		t.begin(claim)
	case t.Lost == 0:
		t.Lost++
		t.begin(claim)
	default:
		return attempt{}, t.lostAgain()
	}
	return attempt{t.Failures + 1, t.Request, t.Metadata, streamsCall(t).names(), t.Began}, nil
}

// lostAgain backs off from a task that may be crashing its process, and in the end gives it up. The
// jitter separates it from the tasks that only ran beside it.
func (t call) lostAgain() error {
	p := t.kind.policy
	t.Lost++
	err := fmt.Errorf("task %s: the process ended during each of the last %d attempts", t.kind.name, t.Lost)
	if t.Lost >= work.MaxLost && !p.Endless() {
		return t.conclude(nil, err)
	}
	t.wait(p.Delay(t.Lost-1, rand.Float64()), err)
	return nil
}

// finish takes the report of an attempt, and ends the task or schedules its retry. A report under
// any other claim than the current one is ignored.
func (t call) finish(r report) (verdict, error) {
	if t.Claim != r.Claim {
		return verdict{}, nil
	}
	t.Claim = work.Claim{}
	switch {
	case r.Interrupted:
		t.runner.Add(t.ctx.ID())
		return verdict{Accepted: true}, nil
	case r.Error == nil:
		return verdict{Accepted: true}, t.conclude(r.Value, nil)
	}
	err := wire.DecodeError(r.Error)
	t.Failures, t.Lost = t.Failures+1, 0
	after, ok := t.kind.policy.Retry(t.Failures, time.Since(time.UnixMicro(t.Began)), rand.Float64())
	if codecwait.Is(err) { // the attempt could not help it
		after, ok = t.kind.policy.Delay(t.Failures, rand.Float64()), true
	}
	after = cmp.Or(r.After, after)
	if r.Permanent {
		return verdict{Accepted: true}, t.conclude(nil, err)
	} else if !ok {
		return verdict{Accepted: true}, t.conclude(nil, fmt.Errorf("task %s failed after %d attempts: %w", t.kind.name, t.Failures, err))
	}
	t.wait(after, err)
	return verdict{true, max(after, 1)}, nil
}

// wait makes the task wait for a retry.
func (t call) wait(d time.Duration, cause error) {
	t.Claim, t.Waiting, t.Error = work.Claim{}, true, fmt.Sprintf("%.300q", cause)
	t.ctx.Remind(t.kind.retry.Bind(spec.None{}), workReminder, deliver.After(d), false)
}

// conclude sends the result and ends the task, in one commit.
func (t call) conclude(value []byte, failure error) error {
	r := t.Request
	var outbox deliver.Outbox = t.ctx.Tx
	if t.Lost > 0 { // a first attempt delivers its result without storing it, which may have been the crash
		outbox = inbox.LateOutbox{Outbox: outbox}
	}
	t.ctx.Delete()
	streamsCall(t).end()
	if failure != nil {
		t.ctx.AfterCommit(func(context.Context) { t.monitor.GaveUp() })
	}
	err := message.DeliveryTo(r.Type).Post(outbox, string(r.Entity), r.Result(spec.CodecName(t.kind.codec), work.RawResult{Data: value}, failure))
	t.ctx.Tx.AskReceipt(&driver.Receipt{Order: true})
	return err
}

// cancel ends the task without a result. Only its own caller may do that.
func (t call) cancel(from message.Request) (spec.None, error) {
	if t.Request.ID != "" && from.Type == t.Request.Type && bytes.Equal(from.Entity, t.Request.Entity) {
		t.ctx.Delete()
		streamsCall(t).end()
		t.stopWork(from)
	}
	return spec.None{}, nil
}

// abort is an operator's cancellation. The caller has not asked for it, and so gets a result.
func (t call) abort(spec.None) (spec.None, error) {
	if t.Request.ID == "" {
		return spec.None{}, console.ErrNoTask
	}
	t.stopWork(t.Request)
	return spec.None{}, t.conclude(nil, callerr.ErrTaskAborted)
}

// stopWork ends the task's wait for a permit, and any attempt on this node, after the commit. An
// attempt on another node finds out by watching the claim.
func (t call) stopWork(r message.Request) {
	t.ctx.AfterCommit(func(context.Context) {
		t.runner.Permits.Drop(string(r.ID))
		t.cancels.cancel(string(r.ID))
		t.monitor.Forget(r.Subject())
	})
}
