package listing

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/pace"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// Only a run's host can delete it, so a node joins a removed workflow as a retired one when its runs are overdue. It then
// holds shards until it stops. That must not happen while the real hosts are merely down, so only a node of the service that
// has declared the workflow does it. A deployment that declares the workflow again replaces that node.

// removedAfter is how long a workflow must be overdue and undeclared.
const removedAfter = 10 * time.Minute

var removedJob = jobs.Job{Name: "removed_workflows", Every: time.Minute}

// A hosting is the stored description of a workflow's hosts.
type hosting struct{ Service, Role string }

func hostingOf(workflow string) *jobs.Checkpoint { return &jobs.Checkpoint{Key: "hosts/" + workflow} }

// serviceOf returns what all versions of a service have in common: the main package and the roles.
func serviceOf(n *troupe.Node) string {
	var main string
	if build, ok := debug.ReadBuildInfo(); ok {
		main = build.Path
	}
	self, _ := n.View().SelfMember()
	return fmt.Sprint(main, self.Roles)
}

// RecordHost stores that this node's service hosts a workflow. It returns when that is done, or the node has ended.
func RecordHost(n *troupe.Node, workflow, role string) {
	for pause := 100 * time.Millisecond; pace.Sleep(n, pause, n.Done()); pause = min(2*pause, time.Minute) {
		if _, isMember := n.View().SelfMember(); !isMember {
			continue
		}
		p, checkpoint := removedJob.Begin(context.Background(), n), hostingOf(workflow)
		var stored hosting
		err := checkpoint.Load(p, &stored)
		if own := (hosting{serviceOf(n), role}); err == nil && stored != own {
			err = checkpoint.Save(p, own)
		}
		if err == nil {
			return
		}
	}
}

// A removedWatch has the finished runs of removed workflows expire.
type removedWatch struct {
	node    *troupe.Node
	retire  atomic.Pointer[func(workflow, role string) error]
	overdue map[string]time.Time // by type: since when it has had due messages and no host
}

type removedKey struct{}

// ExpireRemoved starts a node's removedWatch. retire joins a workflow as a retired one; that of the last call is used.
func ExpireRemoved(n *troupe.Node, retire func(workflow, role string) error) {
	w := n.Component(removedKey{}, func() any { return &removedWatch{node: n} }).(*removedWatch)
	earlier := w.retire.Swap(&retire)
	if earlier == nil && inbox.Of(n) != nil {
		go removedJob.Run(n, w.pass)
	}
}

func (w *removedWatch) pass(p *jobs.Pass) {
	before, messages := w.overdue, inbox.Of(w.node)
	w.overdue = map[string]time.Time{}
	for typ, status := range messages.Status() {
		name, isWorkflow := strings.CutPrefix(typ, runlog.TypePrefix)
		if !isWorkflow || status.Pending == 0 || messages.Delivers(typ) || mayBeDeclared(w.node, typ) {
			continue
		}
		since, known := before[typ]
		switch {
		case !known:
			w.overdue[typ] = time.Now()
		case time.Since(since) < removedAfter:
			w.overdue[typ] = since
		default:
			w.adopt(p, name)
		}
	}
}

// adopt leaves a workflow that still has work: unfinished runs, or messages such as starts. Those wait for its return.
func (w *removedWatch) adopt(p *jobs.Pass, name string) {
	var stored hosting
	err := hostingOf(name).Load(p, &stored)
	if err != nil || stored.Service != serviceOf(w.node) || inbox.Of(w.node).Status()[runlog.TypePrefix+name].HasImmediate() {
		return
	}
	var unfinished int
	err = p.Query(func(ctx context.Context) (_ int, err error) {
		unfinished, _, err = Of(w.node, name).CountUnfinished(ctx)
		return unfinished, err
	})
	if err == nil && unfinished == 0 {
		err = (*w.retire.Load())(name, stored.Role)
	}
	if err != nil {
		w.node.Log().Warn("the runs of a removed workflow cannot expire", slog.String("workflow", name), slog.Any("error", err))
	}
}
