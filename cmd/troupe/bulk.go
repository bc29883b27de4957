package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/workflow"
)

// The limits of one bulk operation.
const (
	maxSelected      = 1_000_000
	maxSelectedBytes = 64 << 20 // of their IDs
	bulkParallel     = 8
	maxPrintedErrors = 100
)

// A selection is the runs of a bulk operation. It is complete before the first change, so the operation
// ends, and changes a run once, even if that puts the run back into a list.
type selection struct {
	ids       []string
	revisions map[string]string // by ID; empty if that was not read
	bytes     int
	more      bool // a limit was reached
}

func (s *selection) add(id, revision string) {
	switch _, known := s.revisions[id]; {
	case known:
	case len(s.ids) == maxSelected || s.bytes+len(id) > maxSelectedBytes:
		s.more = true
	default:
		s.ids, s.revisions[id], s.bytes = append(s.ids, id), revision, s.bytes+len(id)
	}
}

func (s *selection) read(ctx context.Context, a *app, c *runChange, status workflow.Status, progress func()) error {
	f := runFilter{c.filter.name, status, c.filter.prefix}
	asks := !a.yes && !c.dryRun
	if asks || c.hasPreview() || len(c.search) > 0 { // only a search reads the runs, and has their revisions
		return searchRuns(ctx, a, f, c.search, manage.MaxRunCount, func(r console.FoundRun) bool {
			id, _ := url.QueryUnescape(r.QueryID) // the node has escaped it
			s.add(id, r.Revision)
			progress()
			return !s.more
		})
	}
	for after := int64(0); !s.more; {
		page, err := f.page(ctx, a, after, manage.MaxRunCount)
		if err != nil {
			return err
		}
		for _, r := range page.Runs {
			id, err := url.QueryUnescape(r.QueryID)
			if err != nil {
				return fmt.Errorf("read the list of runs: %w", err)
			}
			s.add(id, "")
		}
		if page.Next <= after {
			break
		}
		after = page.Next
		progress()
	}
	return nil
}

// selectedStatuses returns the lists to read.
func (c *runChange) selectedStatuses() []workflow.Status {
	if c.filter.status != "" {
		return []workflow.Status{c.filter.status}
	}
	statuses := slices.Clone(c.statuses)
	if c.name == "restart" && c.from == "" && !c.fromBeginning { // such a run has no failed step to restart from
		statuses = slices.DeleteFunc(statuses, func(s workflow.Status) bool { return s == workflow.Succeeded })
	}
	if slices.Contains(statuses, workflow.Running) { // again, for runs that have woken meanwhile
		statuses = append(statuses, workflow.Running)
	}
	return statuses
}

func selectRuns(ctx context.Context, a *app, c *runChange) (*selection, error) {
	s, progress := &selection{revisions: map[string]string{}}, time.NewTicker(time.Second)
	defer progress.Stop()
	for _, status := range c.selectedStatuses() {
		err := s.read(ctx, a, c, status, func() {
			select {
			case <-progress.C:
				a.note("listing: %d runs so far", len(s.ids))
			default:
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return s, nil
}

// A bulkSummary is the result of a bulk operation.
type bulkSummary struct {
	Operation string `json:"operation"`
	DryRun    bool   `json:"dryRun,omitempty"`
	Selected  int    `json:"selected"`
	Done      int    `json:"done"`
	Skipped   int    `json:"skipped"` // they have changed or gone since they were selected
	Failed    int    `json:"failed"`
}

func (s bulkSummary) String() string {
	if s.DryRun {
		return fmt.Sprintf("dry run: would %s %d of %d runs; nothing was changed", s.Operation, s.Done, s.Selected)
	}
	return fmt.Sprintf("%s: %d of %d runs done, %d left alone because they have changed, %d failed", s.Operation, s.Done, s.Selected, s.Skipped, s.Failed)
}

// A bulkOutcome is what happened to one run.
type bulkOutcome struct {
	id     string
	answer runAnswer
	err    error
}

func changeInBulk(ctx context.Context, a *app, c *runChange) error {
	token, err := a.token()
	if err != nil {
		return err
	}
	selected, err := selectRuns(ctx, a, c)
	if err == nil && c.name == "skip" && !c.dryRun && !a.yes {
		selected, err = c.previewSkips(ctx, a, token, selected)
	}
	if err != nil {
		return err
	}
	if !c.dryRun && len(selected.ids) > 0 {
		action := fmt.Sprintf("%s %d runs of %s", c.name, len(selected.ids), c.filter.name)
		if err := a.confirm(ctx, action, cmp.Or(c.warning, "Each run will be executed.")); err != nil {
			return err
		}
	}
	summary, stopped := c.changeAll(ctx, a, token, selected)
	if err := a.result(summary, summary.String()); err != nil {
		return err
	}
	switch {
	case stopped != nil:
		return stopped
	case summary.Failed > 0:
		return fmt.Errorf("%s failed for %d runs", c.name, summary.Failed)
	case selected.more:
		return fmt.Errorf("only the first %d runs were selected: repeat the command, or narrow it with --prefix", len(selected.ids))
	}
	return nil
}

// changeAll returns an error if it has stopped before the last run.
func (c *runChange) changeAll(ctx context.Context, a *app, token string, selected *selection) (s bulkSummary, stopped error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	s = bulkSummary{Operation: c.name, DryRun: c.dryRun, Selected: len(selected.ids)}
	progress := time.NewTicker(time.Second)
	defer progress.Stop()
	for outcomes := c.start(ctx, a, token, selected); ; {
		select {
		case <-progress.C:
			a.note("%s", s)
		case o, more := <-outcomes:
			if !more {
				if stopped == nil && s.Done+s.Skipped+s.Failed < s.Selected {
					stopped = errors.New("interrupted: repeat the command for the remaining runs")
				}
				return s, stopped
			}
			if affectsAll(o.err) {
				stopped = o.err
				stop()
			} else {
				s.record(&a.terminal, o)
			}
		}
	}
}

// start makes the requests. Once ctx has ended it begins no more, but awaits the answers to those it has begun.
func (c *runChange) start(ctx context.Context, a *app, token string, selected *selection) <-chan bulkOutcome {
	ids, expect := selected.ids, cmp.Or(string(c.filter.status), "any")
	outcomes, parallel := make(chan bulkOutcome), bulkParallel
	if c.dryRun {
		parallel = 1 // keeps the order
	}
	var taken atomic.Int64
	var workers sync.WaitGroup
	for range parallel {
		workers.Go(func() {
			for i := taken.Add(1) - 1; i < int64(len(ids)) && ctx.Err() == nil; i = taken.Add(1) - 1 {
				o := bulkOutcome{id: ids[i]}
				if !c.dryRun || c.hasPreview() {
					form := url.Values{"expect": {expect}, "dryRun": {fmt.Sprint(c.dryRun)}, "revision": {selected.revisions[o.id]}}
					o.answer, o.err = c.send(context.WithoutCancel(ctx), a, token, o.id, form)
				}
				outcomes <- o
			}
		})
	}
	go func() {
		workers.Wait()
		close(outcomes)
	}()
	return outcomes
}

// affectsAll reports whether the requests for the other runs would fail too.
func affectsAll(err error) bool {
	_, denied := errors.AsType[exitError](err)
	_, nodeStopped := errors.AsType[*stoppedError](err)
	return denied || nodeStopped
}

func (s *bulkSummary) record(t *terminal, o bulkOutcome) {
	switch {
	case statusOf(o.err) == http.StatusPreconditionFailed:
		s.Skipped++
	case o.err != nil:
		s.Failed++
		if s.Failed <= maxPrintedErrors {
			t.note("%s: %v", printable.Quote(o.id), o.err)
		}
	case s.DryRun && t.json:
		s.Done++
		_ = t.printJSON(struct { // the summary's print reports a broken output
			ID          string              `json:"id"`
			Repeated    []workflow.StepInfo `json:"repeated,omitempty"`
			MayBeUndone []string            `json:"mayBeUndone,omitempty"`
			Accepted    []workflow.StepInfo `json:"accepted,omitempty"`
			PassedOver  []string            `json:"passedOver,omitempty"`
			Resumes     string              `json:"resumes,omitempty"`
		}{o.id, o.answer.Repeated, o.answer.MayBeUndone, o.answer.Accepted, o.answer.PassedOver, o.answer.Resumes})
	case s.DryRun:
		s.Done++
		t.line("%s", o.id)
		if o.answer.Total+len(o.answer.MayBeUndone)+len(o.answer.PassedOver) > 0 || o.answer.Resumes != "" {
			printPreview(func(format string, args ...any) { t.line("  "+format, args...) }, o.answer)
		}
	default:
		s.Done++
	}
}
