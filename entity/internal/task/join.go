package task

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity/internal/builtin"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/hosting"
	"github.com/troupe-go/troupe/entity/internal/sandbox"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/seal"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
)

// executorKey is the key of a kind's executor among a node's components. It is the name, so that a
// kind from [Kind.With] finds the same one.
type executorKey string

func (k *Kind) slot(all work.Components) *atomic.Pointer[executor] {
	return all(executorKey(k.name), func() any { return new(atomic.Pointer[executor]) }).(*atomic.Pointer[executor])
}

// Join registers the kind on a node. f may be nil on a node that lacks the role of the sharding.
func (k *Kind) Join(n *troupe.Node, f Func, given []hosting.Sharding) error {
	return k.open(n, f, func(e *executor) (*send.Client, error) {
		sharding, err := completeSharding(given, f != nil, e.runner)
		if err != nil {
			return nil, err
		}
		shardlayout.SetDefault(n.Component, message.TaskPrefix+k.name, builtin.Shards)
		joined := k.joinedAs(sharding.Role)
		if err := builds.Of(n).Admit(joined); err != nil {
			return nil, err
		}
		builds.NewGuard(n, joined.Name, func() builds.Joined { return joined })
		e.gate = builds.Of(n).GateOf(joined.Name)
		tasks, err := hosting.Join(k.typ, n, sharding)
		if err == nil {
			builds.Of(n).AddType(joined)
		}
		return tasks, err
	})
}

// completeSharding returns the sharding of the tasks' entities. The runner observes it, to look for
// markers in each shard that arrives.
func completeSharding(given []hosting.Sharding, hasWork bool, r *work.Runner) (s hosting.Sharding, err error) {
	if len(given) > 1 {
		return s, errors.New("more than one Sharding")
	} else if len(given) == 1 {
		s = given[0]
	}
	if !hasWork && s.Role == "" {
		return s, errors.New("the function is nil on a node that would run it; set Sharding.Role to one that this node lacks")
	}
	s.Idle = cmp.Or(s.Idle, builtin.Idle)
	s.Observe = r.Observer(s.Observe)
	return s, nil
}

// joinedAs returns what a node enters in the task's ledger.
func (k *Kind) joinedAs(role string) builds.Joined {
	declared, _ := k.Declaration() // open returns its error
	return builds.Joined{Declaration: declared, Role: role, Removed: k.removed}.Cached()
}

// In is [Kind.Join] for a Sandbox. A second call only replaces the function.
func (k *Kind) In(s *sandbox.Sandbox, f Func) error {
	if f == nil {
		return fmt.Errorf("task %q: the function is nil", k.name)
	}
	builds.NewGuard(s.Node(), k.typ.Name, func() builds.Joined { return k.joinedAs("") })
	if e := k.slot(s.Node().Component).Load(); e != nil && k.check() == nil {
		e.work.Store(k.encoded(f))
		return nil
	}
	return k.open(s.Node(), f, func(*executor) (*send.Client, error) { return s.Join(k.typ, hosting.DefaultIdle) })
}

// check refuses an invalid declaration, and one with a field that only the tag json:"-" leaves out.
func (k *Kind) check() error {
	declared, err := k.Declaration()
	if err != nil {
		return err
	}
	return declared.CheckHidden()
}

// open starts the kind's executor on a node. That is published before join registers the entities,
// because their methods need it. They wait until it is ready.
func (k *Kind) open(n inbox.Node, f Func, join func(*executor) (*send.Client, error)) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("task %q: %w", k.name, err)
		}
	}()
	switch {
	case k.err != nil:
		return k.err
	case n.Store() == nil:
		return deliver.ErrNoInbox
	}
	if err := k.check(); err != nil {
		return err
	}
	if err := seal.CheckLinks(n, k.codec, k.argument); err != nil {
		return err
	}
	e := newExecutor(k, n, f)
	if !k.slot(n.Component).CompareAndSwap(nil, e) {
		return errors.New("it is already joined on this node")
	}
	defer close(e.ready)
	if e.tasks, err = join(e); err != nil {
		k.slot(n.Component).Store(nil)
		return err
	}
	e.monitor.Publish()
	console.Register(n.Component, console.TasksOf(k.name), &console.Type{Tasks: operations{e}})
	e.locals.inbox.Take(k.typ.Name, e.locals.take)
	return e.runner.Start()
}
