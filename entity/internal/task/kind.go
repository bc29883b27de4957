package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/entity/internal/builtin"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/wire"
)

// A Func is a task's work. It takes and returns pointers.
type Func func(ctx context.Context, arg any) (result any, err error)

// A Kind is the declaration of a task. It is immutable, and belongs to no node.
type Kind struct {
	name     string
	policy   work.Policy
	parallel int        // the attempts that one node makes at once
	codec    wire.Codec // of the argument, the result and the chunks of streams; nil for the default
	removed  []string   // the fields that the option Removed names
	err      error      // of the declaration

	argument      erased.Type
	args, results *erased.Codec

	// The type of the tasks' entities, and the methods that executors and operators call.
	typ            *spec.Type
	retry, abort   builtin.Op[spec.None, spec.None]
	claim          builtin.Op[work.Claim, attempt]
	claimPermitted builtin.Op[work.Claim, attempt]
	finish         builtin.Op[report, verdict]
	claimed        builtin.Op[spec.None, work.Claim]
	openStream     builtin.Op[openRequest, int64]
	settled        builtin.Op[string, bool]
}

// Declare returns a kind of task. [Kind.Join] reports any error in it.
func Declare(name string, argument, result erased.Type, s spec.Settings) *Kind {
	k := &Kind{name: name, parallel: cmp.Or(s.Parallel, 100), codec: s.Codec, removed: s.RemovedFields(), argument: argument}
	k.policy, k.err = s.Policy()
	if !s.IsForWork() || k.parallel < 0 || k.policy.Interruptible || k.policy.Isolation != 0 {
		k.err = errors.New("a task's options are Attempts, RetryFor, Backoff, Timeout, Parallel, Codec and Removed, a limit and Priority, and none may be negative")
	}
	if !message.IsValidName(name) {
		k.err = errors.New("a task's name has 1 to 100 letters, digits, - _ and dots")
	}
	var argErr, resultErr error
	k.args, argErr = argument.NewCodec(name+"/argument", k.codec)
	k.results, resultErr = result.NewCodec(name+"/result", k.codec)
	k.err = errors.Join(k.err, argErr, resultErr)
	k.declareType()
	return k
}

// declareType declares the tasks' entities. The names of their methods are stored.
func (k *Kind) declareType() {
	k.typ = builtin.Stored[state](message.TaskPrefix+k.name, builtin.Purge)
	// With this alias the method gets the whole request, and answers it later. Otherwise its own
	// result would be the answer.
	method(k, message.StartMethod, call.start).Alias(message.RequestPrefix + message.StartMethod)
	method(k, message.CancelMethod, call.cancel)
	k.retry = method(k, "retry", call.resume)
	k.abort = method(k, "abort", call.abort)
	k.claim = method(k, "claim", call.claim)
	k.claimPermitted = method(k, "claim-permitted", call.claimPermitted)
	k.finish = method(k, "finish", call.finish)
	k.claimed = builtin.View(k.typ, "claimed", func(s *state, _ spec.None) (work.Claim, error) { return s.Claim, nil })
	k.openStream = method(k, "open-stream", func(t call, r openRequest) (int64, error) { return streamsCall(t).open(r) })
	k.settled = builtin.View(k.typ, "stream-settled", streamSettled)
}

// Declaration describes the argument and the result as those of one method, so that builds can be
// compared.
func (k *Kind) Declaration() (structure.Declaration, error) {
	d := structure.Declaration{Name: message.TaskPrefix + k.name, Storage: structure.Stored}
	if k.err == nil {
		d.Methods = map[string]structure.Method{k.name: {Argument: k.args.Fields(), Result: k.results.Fields()}}
	}
	return d, k.err
}

// With returns the same kind under another limit or priority. options changes the settings.
func (k *Kind) With(options func(*spec.Settings)) *Kind {
	s := spec.Apply(func(s *spec.Settings) { s.Retry.Need = k.policy.Need }, options)
	_, err := s.Policy()
	if s.Retry != (work.Policy{Need: s.Retry.Need}) || !s.IsForWork() || s.Codec != nil || s.Attempts != 0 || s.Parallel != 0 {
		err = errors.New("the options of With are a limit and Priority")
	}
	changed := *k
	changed.policy.Need, changed.err = s.Retry.Need, cmp.Or(k.err, err)
	return &changed
}

// Streams returns the source of the tasks' streams on a node, or nil if that has not joined the
// kind.
func (k *Kind) Streams(all work.Components) stream.Source {
	if e := k.slot(all).Load(); e != nil {
		return e.streams.Handle()
	}
	return nil
}

// Start adds the start of a task to a method's commit. arg is a pointer, and done takes the result.
// A task that cannot be started fails the method.
func (k *Kind) Start(c running.Ctx, arg any, done *spec.Bound) message.TaskID {
	e := k.slot(c.Site.Components).Load()
	if e == nil {
		c.Fail(fmt.Errorf("%w: task %s", callerr.ErrNotJoined, k.name))
		return ""
	}
	if k.err != nil {
		c.Fail(fmt.Errorf("task %q: %w", k.name, k.err))
		return ""
	}
	data, err := k.args.Append(nil, arg)
	if err != nil {
		c.Fail(err)
		return ""
	}
	if len(data) > spec.CompactAbove {
		data = k.args.Fields().Compact(data)
	}
	var r message.Request
	switch need := k.policy.Need; {
	case need.Limit == "":
		r.ID, r.Claim = e.locals.plan()
	case work.EndpointOf(c.Site.Components, need.Limit).Connected():
		r = message.Request{ID: message.NewTaskID(k.name), Need: new(need), Since: e.nextStart()}
	default:
		c.Fail(fmt.Errorf("%w: limit %s", callerr.ErrNotJoined, need.Limit))
	}
	return c.Request(r, message.TaskPrefix+k.name, string(r.ID), message.Message{Method: message.StartMethod, Arg: k.args.Exact(data, arg)}, c.ResultMethod(done, k.codec))
}

// An encodedFunc is a [Func] with an encoded argument and result. It decodes the argument, and
// returns the call, so that an argument which cannot be decoded yet uses up no attempt.
type encodedFunc func(on *running.Site, id message.TaskID, arg []byte) (func(context.Context) ([]byte, error), error)

// encoded returns nil for nil. The function keeps the codecs of k, because a Sandbox can give it to
// the executor of an earlier declaration.
func (k *Kind) encoded(f Func) *encodedFunc {
	if f == nil {
		return nil
	}
	return new(encodedFunc(func(on *running.Site, id message.TaskID, data []byte) (func(context.Context) ([]byte, error), error) {
		arg := k.argument.New()
		unknown, err := k.args.Decode(data, arg)
		if err != nil {
			return nil, callerr.UnhandledError{Err: err} // another version of the program may decode it
		} else if unknown {
			stored := builds.Argument{Entity: string(id), Method: k.name, Schema: k.args.Fields(), Data: data, Stored: id.Created()}
			isOld, err := builds.GuardOf(on.Components, on.Name).CheckArgument(context.Background(), stored)
			if err != nil {
				return nil, codecwait.Mark(err) // so that it uses up no attempt
			}
			if isOld {
				on.UnknownFields("an argument", k.args.Dropped(data))
			}
		}
		return func(ctx context.Context) ([]byte, error) { return k.run(ctx, f, arg) }, nil
	}))
}

// run calls f, and encodes its result. An application's codec may be unavailable, and f must not
// run again for that. So the attempt then gets an error with which it can repeat only the encoding.
func (k *Kind) run(ctx context.Context, f Func, arg any) ([]byte, error) {
	result, err := f(ctx, arg)
	if err != nil {
		return nil, err
	}
	if spec.IsBuiltInCodec(k.codec) {
		return k.encodeResult(result)
	}
	return nil, &codecwait.Unencoded{Encode: func() ([]byte, error) { return k.encodeResult(result) }}
}

// encodeResult returns a permanent error, unless the codec is only unavailable.
func (k *Kind) encodeResult(result any) ([]byte, error) {
	data, err := k.results.Append(nil, result)
	if codecwait.Is(err) {
		return nil, err
	}
	if err == nil && len(data) > spec.CompactAbove {
		data = k.results.Fields().Compact(data)
		err = message.CheckTaskData("result", data)
	}
	return data, callerr.Permanent(err)
}
