package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// retiredWorkflows joins workflows that no member declares, so that their stored runs can be read,
// terminated and deleted. A node keeps them until it stops.
type retiredWorkflows struct {
	node *troupe.Node

	mu    sync.Mutex
	names []string
}

type retiredKey struct{}

func retiredOf(n *troupe.Node) *retiredWorkflows {
	return n.Component(retiredKey{}, func() any { return &retiredWorkflows{node: n} }).(*retiredWorkflows)
}

var (
	errNoRuns        = errors.New("the store has no runs of it")
	errDeclared      = errors.New("send the request to a member that has")
	errJoinInProgram = errors.New("have the program call workflow.JoinRetired with the Sharding that the workflow had")
)

func (r *retiredWorkflows) list() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.names)
}

// A retirement names a workflow to join.
type retirement struct {
	Name   string
	Shards int
}

// joinHere does nothing if this node has the workflow.
func (r *retiredWorkflows) joinHere(w retirement) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if managerOf(r.node, workflow.TypePrefix+w.Name) != nil {
		return nil
	}
	if _, err := workflow.JoinRetired(r.node, w.Name, entity.Sharding{Shards: w.Shards}); err != nil {
		return err
	}
	r.names = append(r.names, w.Name)
	r.node.Log().Info("joined a workflow that no member declares; its runs are not executed", "workflow", w.Name, "shards", w.Shards)
	return nil
}

// join joins a workflow if the store has runs of it, and every member says that it does not declare it.
// All older members join it first, and so answer for its runs too.
func (r *retiredWorkflows) join(ctx context.Context, name string) (*workflow.Manager, error) {
	ring := driver.TypeID{Cluster: r.node.Name(), Type: workflow.TypePrefix + name}
	shards, err := storedShards(ctx, r.node.Store(), ring)
	if err != nil {
		return nil, err
	}
	view := r.node.View()
	self, _ := view.SelfMember()
	if self.Status != troupe.Up {
		return nil, errors.New("it is not up, so it cannot tell whether a member declares the workflow")
	}
	if err := r.checkUndeclared(ctx, view, name); err != nil {
		return nil, err
	}
	for _, m := range sorting.Collect(slices.Values(view.Members), troupe.Member.CompareAge) {
		if m.Status != troupe.Up || m.CompareAge(self) > 0 {
			continue
		}
		answer := askReport(ctx, r.node, m.ID, reportRequest{Retire: &retirement{name, shards}})
		if answer.err != nil {
			return nil, fmt.Errorf("member %s does not answer: %w", m.Address, answer.err)
		} else if answer.RetireError != "" {
			return nil, fmt.Errorf("%w: member %s cannot: %s", errJoinInProgram, m.Address, answer.RetireError)
		}
	}
	if m := managerOf(r.node, ring.Type); m != nil {
		return m, nil
	}
	return nil, errors.New("it is being joined; repeat the request")
}

// storedShards returns the shard count of a workflow that has stored runs, or 0 if that is not recorded.
func storedShards(ctx context.Context, db store.Store, ring driver.TypeID) (shards int, _ error) {
	if db == nil {
		return 0, errNoRuns
	}
	for after := ""; ; {
		ids, next, err := paging.ListIDs(ctx, db, ring, after, 1)
		switch {
		case errors.Is(err, store.ErrBadArgument), err == nil && len(ids) == 0 && next == "":
			return 0, errNoRuns
		case err != nil:
			return 0, fmt.Errorf("look for its runs: %w", err)
		case len(ids) > 0:
			record, _, err := shardlayout.Read(ctx, db, ring) // the join checks the count again
			if err != nil {
				return 0, fmt.Errorf("read its shard count: %w", err)
			}
			return record.Shards, nil
		}
		after = next
	}
}

func (r *retiredWorkflows) checkUndeclared(ctx context.Context, view *troupe.View, name string) error {
	reports := make([]report, len(view.Members))
	var asked sync.WaitGroup
	for i, m := range view.Members {
		asked.Go(func() { reports[i] = askReport(ctx, r.node, m.ID, reportRequest{}) })
	}
	asked.Wait()
	var unknown error
	for i, report := range reports {
		has := slices.ContainsFunc(report.Types, func(t TypeOverview) bool { return t.Name == workflow.TypePrefix+name })
		if has && !slices.Contains(report.Retired, name) {
			return fmt.Errorf("%w, such as %s", errDeclared, view.Members[i].Address)
		}
		if report.err != nil {
			unknown = fmt.Errorf("member %s may declare it, and does not answer: %w", view.Members[i].Address, report.err)
		}
	}
	return unknown
}
