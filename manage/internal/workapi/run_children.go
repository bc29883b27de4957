package workapi

import (
	"context"
	"errors"
	"net/url"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/manage/internal/report"
	"github.com/troupe-go/troupe/workflow"
)

// maxOwingChildren is how many descendants of a run one request reads.
const maxOwingChildren = 100

// A childRun identifies a child.
type childRun struct{ typ, id string }

// owedByChildren returns the descendants of a stalled or terminated run that owe compensations, or that
// cannot be read. more means that the run has further ones, which were not read.
func owedByChildren(ctx context.Context, n *troupe.Node, parent workflow.Detail) (owing []adminjson.OwingChild, more bool) {
	if parent.Status != workflow.Stalled && parent.Status != workflow.Terminated {
		return nil, false
	}
	seen := map[childRun]bool{}
	for queue := unsuccessfulChildren(parent); len(queue) > 0; queue = queue[1:] {
		child := queue[0]
		if seen[child] {
			continue
		}
		if len(seen) == maxOwingChildren {
			return owing, true
		}
		seen[child] = true
		detail, err := inspectChild(ctx, n, child)
		listed := adminjson.OwingChild{Type: child.typ, QueryID: url.QueryEscape(child.id), Owed: detail.Owed}
		if err != nil && !errors.Is(err, workflow.ErrNotFound) {
			listed.Error = printable.Text(err.Error())
		}
		if len(listed.Owed) > 0 || listed.Error != "" {
			owing = append(owing, listed)
		}
		queue = append(queue, unsuccessfulChildren(detail)...)
	}
	return owing, false
}

func inspectChild(ctx context.Context, n *troupe.Node, child childRun) (workflow.Detail, error) {
	m := report.ManagerOf(n, child.typ)
	if m == nil {
		return workflow.Detail{}, errors.New("this node has not joined its workflow")
	}
	return m.Inspect(ctx, child.id)
}

// unsuccessfulChildren leaves out the children that have succeeded, because those owe nothing.
func unsuccessfulChildren(d workflow.Detail) (children []childRun) {
	for _, s := range d.Steps {
		hasSucceeded := !s.Ended.IsZero() && s.Error == ""
		if s.Kind == workflow.KindChild && s.TargetID != "" && !hasSucceeded {
			typ, _, _ := strings.Cut(s.Target, "/")
			children = append(children, childRun{typ, s.TargetID})
		}
	}
	return children
}
