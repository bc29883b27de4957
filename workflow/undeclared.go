package workflow

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/pace"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/store"
)

// WaitUndeclared is the kind of the entry in troupe.Node.Why for a workflow that has unfinished runs
// although no member declares it, for example after it was renamed.
const WaitUndeclared troupe.WaitKind = "undeclared workflow"

const (
	undeclaredEvery   = 5 * time.Second
	undeclaredTimeout = 10 * time.Second
)

// storedRuns lists the runs of a workflow that the node need not have joined.
type storedRuns struct{ listing }

func (s storedRuns) List(ctx context.Context, status Status, after int64) iter.Seq2[Entry, error] {
	return s.list(ctx, status, after)
}

func (s storedRuns) Find(ctx context.Context, f Filter) iter.Seq2[Entry, error] {
	return s.find(ctx, f)
}

// An undeclaredWorkflow has unfinished runs, and no member declares it.
type undeclaredWorkflow struct {
	name  string
	runs  int // up to store.MaxPage
	first string
	since time.Time // when this node noticed
}

// An undeclaredWatch finds undeclared workflows. It takes the names from the inbox's audit, which reads
// the runs' markers after each deployment anyway, so it queries the store only for those that it reports.
type undeclaredWatch struct {
	start sync.Once
	node  *troupe.Node
	inbox *inbox.Service
	found atomic.Pointer[[]undeclaredWorkflow] // by name
}

type undeclaredKey struct{}

// watchUndeclared returns a node's watch. It finds nothing in a Sandbox, or without an inbox.
func watchUndeclared(n work.Node) *undeclaredWatch {
	w := n.Component(undeclaredKey{}, func() any { return new(undeclaredWatch) }).(*undeclaredWatch)
	w.start.Do(func() {
		w.node, _ = n.(*troupe.Node)
		w.inbox = inbox.Of(n)
		if w.node != nil && w.inbox != nil {
			observe.Of(n).Reporters.Add(w.waits)
			w.inbox.StartAudit()
			go w.run()
		}
	})
	return w
}

func (w *undeclaredWatch) latest() []undeclaredWorkflow {
	if found := w.found.Load(); found != nil {
		return *found
	}
	return nil
}

func (w *undeclaredWatch) run() {
	var names []string // of the workflows that may have unfinished runs
	var audited, checked time.Time
	for pace.Sleep(w.node, time.Second, w.node.Done()) {
		if types, at := w.inbox.StoredTypes(); !at.Equal(audited) {
			names, audited, checked = workflowNames(types), at, time.Time{}
		}
		if time.Since(checked) >= undeclaredEvery {
			names = w.check(names)
			checked = time.Now()
		}
	}
}

func workflowNames(types []string) (names []string) {
	for _, typ := range types {
		if name, ok := strings.CutPrefix(typ, TypePrefix); ok {
			names = append(names, name)
		}
	}
	return names
}

// check publishes the undeclared workflows. It returns the names without those whose runs have all ended.
func (w *undeclaredWatch) check(names []string) (remaining []string) {
	var found []undeclaredWorkflow
	for _, name := range names {
		u, ended := w.checkOne(name)
		if u.runs > 0 {
			found = append(found, u)
		}
		if !ended {
			remaining = append(remaining, name)
		}
	}
	w.found.Store(&found)
	return remaining
}

// checkOne returns a workflow without runs unless it is to be reported. If the store fails, the old
// result stays.
func (w *undeclaredWatch) checkOne(name string) (_ undeclaredWorkflow, ended bool) {
	if !canAskAll(w.node.View()) || w.declared(name) {
		return undeclaredWorkflow{}, false
	}
	old := undeclaredWorkflow{name: name, since: time.Now()}
	reported := w.latest()
	if i := slices.IndexFunc(reported, func(u undeclaredWorkflow) bool { return u.name == name }); i >= 0 {
		old = reported[i]
	}
	select {
	case <-observe.Of(w.node).Chores.Turn(w.node):
	case <-w.node.Done():
	}
	ctx, cancel := context.WithTimeout(context.Background(), undeclaredTimeout)
	defer cancel()
	runs, first, err := listing{w.node, TypePrefix + name}.countUnfinished(ctx)
	if err != nil {
		return old, false
	}
	return undeclaredWorkflow{name, runs, first, old.since}, runs == 0
}

// canAskAll reports whether a node is in its cluster and reaches all members.
func canAskAll(view *troupe.View) bool {
	self, _ := view.SelfMember()
	return self.Status == troupe.Up && len(view.Unreachable) == 0
}

// declared reports whether a member can execute the workflow. One that has only retired it cannot.
func (w *undeclaredWatch) declared(name string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), undeclaredTimeout)
	defer cancel()
	return w.inbox.Declared(ctx, TypePrefix+name, claimMethod)
}

func (w *undeclaredWatch) waits() (waits []troupe.Wait) {
	for _, u := range w.latest() {
		count := countRuns(u.runs, store.MaxPage, "unfinished ")
		waits = append(waits, troupe.Wait{
			What: WaitUndeclared, Since: u.since,
			Why: fmt.Sprintf("no member declares workflow %q, which has %s; the first is %s", u.name, count, printable.Quote(u.first)),
			Act: "declare it again under that name, or terminate its runs; to see them, run: troupe workflows list " + printable.Text(u.name),
		})
	}
	return waits
}
