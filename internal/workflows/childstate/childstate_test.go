package childstate

import (
	"testing"

	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

func TestWhatAChildDoesForAParent(t *testing.T) {
	type log = []runlog.Event
	order, other := runlog.Parent{Type: "workflow.order", ID: "1"}, runlog.Parent{Type: "workflow.order", ID: "2"}
	cancelled := &runlog.Cancelled{ByParent: true}
	ended := func(s runlog.Status) runlog.Event { return &runlog.Finished{Status: s} }
	for name, c := range map[string]struct {
		log log
		// Another run asks, an entity asks, and then its own parent retries, redoes, changes the input or cancels.
		want [6]Action
	}{
		"active":            {nil, [6]Action{Attach, Attach, Attach, Queue, Repeat, Cancel}},
		"active, restarted": {log{&runlog.Detached{Parent: order}}, [6]Action{Attach, Attach, Attach, Attach, Repeat, Ignore}},
		"with two parents":  {log{&runlog.Attached{Parent: other}}, [6]Action{Attach, Attach, Attach, Attach, Refuse, Detach}},
		"compensating":      {log{new(runlog.Failing)}, [6]Action{Attach, Attach, Queue, Queue, Queue, Cancel}},
		"stopping":          {log{cancelled}, [6]Action{Queue, Attach, Queue, Queue, Queue, Cancel}},
		"abandoned":         {log{cancelled, ended(runlog.StatusCancelled)}, [6]Action{Replace, Reply, Resume, Repeat, Repeat, Ignore}},
		"succeeded anyway":  {log{cancelled, ended(runlog.StatusSucceeded)}, [6]Action{Reply, Reply, Reply, Repeat, Repeat, Ignore}},
		"failed":            {log{ended(runlog.StatusFailed)}, [6]Action{Reply, Reply, Resume, Repeat, Repeat, Ignore}},
		"kept, and failed":  {log{new(runlog.Kept), ended(runlog.StatusFailed)}, [6]Action{Reply, Reply, Reply, Reply, Refuse, Ignore}},
	} {
		h := new(runlog.History)
		for _, e := range append(log{new(runlog.Started), &runlog.Attached{Parent: order}}, c.log...) {
			h.Apply(runlog.Encode(e))
		}
		got := [6]Action{
			OnStart(h, &runlog.ChildStart{Parent: other}, true),
			OnStart(h, &runlog.ChildStart{Parent: runlog.Parent{Type: "cart", Task: ":1"}}, true),
			OnStart(h, &runlog.ChildStart{Parent: order, Again: true}, true),
			OnStart(h, &runlog.ChildStart{Parent: order, Again: true, Whole: true}, true),
			OnStart(h, &runlog.ChildStart{Parent: order, Again: true}, false),
			OnStop(h, &order, false),
		}
		if got != c.want {
			t.Errorf("%s: got the actions %v, want %v", name, got, c.want)
		}
	}
}

// A start that is ignored would leave its parent waiting for ever, and a finished run cannot be stopped.
func TestEachRequestGetsAnActionOfItsKind(t *testing.T) {
	for s := range states {
		for r := range requests {
			action := transitions[s][r]
			stops := action == Detach || action == Cancel || action == Terminate
			open := s == active || s == compensating || s == stopping
			if stops != (r >= leave && open) || (action == Ignore) != (r >= leave && !open) {
				t.Errorf("state %d, request %d: action %d", s, r, action)
			}
		}
	}
}
