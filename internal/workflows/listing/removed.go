package listing

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/pace"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// The runs of a workflow whose hosts are merely down should wait for them, because they may return with a longer retention.
// So only a node of the service that has declared a workflow regards it as removed.

// removedAfter is how long a workflow must be overdue and undeclared.
const removedAfter = 10 * time.Minute

var removedJob = jobs.Job{Name: "removed_workflows", Every: time.Minute, Rest: 3}

// A hosting is the stored description of a workflow's hosts.
type hosting struct {
	Service         string
	CustomPlacement bool // the shard of a run cannot be found without the declaration
}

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
func RecordHost(n *troupe.Node, workflow string, customPlacement bool) {
	for pause := 100 * time.Millisecond; pace.Sleep(n, pause, n.Done()); pause = timing.Double(pause, time.Minute) {
		if _, isMember := n.View().SelfMember(); !isMember {
			continue
		}
		p, checkpoint := removedJob.Begin(context.Background(), n), hostingOf(workflow)
		var stored hosting
		err := checkpoint.Load(p, &stored)
		if own := (hosting{serviceOf(n), customPlacement}); err == nil && stored != own {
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
	start   sync.Once
	erase   func(p *jobs.Pass, typ string) error
	overdue map[string]time.Time // by type: since when it has had due messages and no host
}

type removedKey struct{}

// WatchRemoved starts a node's removedWatch, unless it has one. erase deletes the overdue runs of an entity type.
func WatchRemoved(n *troupe.Node, erase func(p *jobs.Pass, typ string) error) {
	w := n.Component(removedKey{}, func() any { return &removedWatch{node: n, erase: erase} }).(*removedWatch)
	if inbox.Of(n) != nil {
		w.start.Do(func() { go removedJob.Run(n, w.pass) })
	}
}

// MayBeJoined reports whether a member has joined a workflow, even as a retired one, or this node cannot ask them all.
func MayBeJoined(n *troupe.Node, typ string) bool { return mayHaveMethod(n, typ, "timer") }

func (w *removedWatch) pass(p *jobs.Pass) {
	before, messages := w.overdue, inbox.Of(w.node)
	w.overdue = map[string]time.Time{}
	for typ, status := range messages.Status() {
		name, isWorkflow := strings.CutPrefix(typ, runlog.TypePrefix)
		if !isWorkflow || status.Pending == 0 || MayBeJoined(w.node, typ) {
			continue
		}
		since, known := before[typ]
		switch {
		case !known:
			w.overdue[typ] = time.Now()
		case time.Since(since) < removedAfter:
			w.overdue[typ] = since
		default:
			w.expire(p, name)
		}
	}
}

// expire leaves a workflow that still has work: unfinished runs, or messages such as starts. Those wait for its return.
func (w *removedWatch) expire(p *jobs.Pass, name string) {
	var stored hosting
	err := hostingOf(name).Load(p, &stored)
	if err != nil || stored != (hosting{Service: serviceOf(w.node)}) || inbox.Of(w.node).Status()[runlog.TypePrefix+name].HasImmediate() {
		return
	}
	unfinished, _, err := Of(w.node, name).countInPass(p)
	if err == nil && unfinished == 0 {
		p.Exclusively("troupe.removed/"+w.node.Name()+"/"+name, removedAfter, func() time.Duration {
			err = w.erase(p, runlog.TypePrefix+name)
			return 0
		})
	}
	if err != nil {
		w.node.Log().Warn("the runs of a removed workflow cannot expire", slog.String("workflow", name), slog.Any("error", err))
	}
}
