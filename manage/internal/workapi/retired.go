package workapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/manage/internal/report"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// The reasons why a node does not join a workflow as retired. Each continues a sentence that names the workflow.
var (
	errNoRuns        = web.WithStatus(http.StatusNotFound, "the store has no runs of it")
	errDeclared      = web.WithStatus(http.StatusNotFound, "send the request to a member that has")
	errJoinInProgram = web.WithStatus(http.StatusConflict, "have the program call workflow.JoinRetired with the Sharding that the workflow had")
)

// joinRetired joins a workflow as retired if the store has runs of it, and every member says that
// it does not declare it. All older members join it first, because the oldest coordinates its
// shards.
func joinRetired(ctx context.Context, n *troupe.Node, name string) (*workflow.Manager, error) {
	ring := driver.TypeID{Cluster: n.Name(), Type: workflow.TypePrefix + name}
	shards, err := storedShards(ctx, n.Store(), ring)
	if err != nil {
		return nil, err
	}
	view := n.View()
	self, _ := view.SelfMember()
	if self.Status != troupe.Up {
		return nil, errors.New("it is not up, so it cannot tell whether a member declares the workflow")
	}
	if err := checkUndeclared(ctx, n, view, name); err != nil {
		return nil, err
	}
	for _, m := range sorting.Collect(slices.Values(view.Members), troupe.Member.CompareAge) {
		if m.Status != troupe.Up || m.CompareAge(self) > 0 {
			continue
		}
		refusal, err := report.AskToRetire(ctx, n, m.ID, name, shards)
		if err != nil {
			return nil, fmt.Errorf("member %s does not answer: %w", m.Address, err)
		} else if refusal != "" {
			return nil, fmt.Errorf("%w: member %s cannot: %s", errJoinInProgram, m.Address, refusal)
		}
	}
	if m := report.ManagerOf(n, ring.Type); m != nil {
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

// checkUndeclared returns an error if a member declares a workflow, or might because it does not
// answer.
func checkUndeclared(ctx context.Context, n *troupe.Node, view *troupe.View, name string) error {
	answers := make([]report.Answer[report.Report], len(view.Members))
	var asked sync.WaitGroup
	for i, m := range view.Members {
		asked.Go(func() { answers[i].Value, answers[i].Err = report.Ask(ctx, n, m.ID) })
	}
	asked.Wait()
	var unknown error
	for i, a := range answers {
		has := slices.ContainsFunc(a.Value.Types, func(t report.TypeOverview) bool { return t.Name == workflow.TypePrefix+name })
		if has && !slices.Contains(a.Value.Retired, name) {
			return fmt.Errorf("%w, such as %s", errDeclared, view.Members[i].Address)
		}
		if a.Err != nil {
			unknown = fmt.Errorf("member %s may declare it, and does not answer: %w", view.Members[i].Address, a.Err)
		}
	}
	return unknown
}
