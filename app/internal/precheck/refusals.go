package precheck

import (
	"context"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/entities/engine"
)

// checkRefusals reports the types for which a node would refuse to start, under the IDs that the node would print.
// checkProjections does so for projections.
func (c *checker) checkRefusals(ctx context.Context, isCallOnly bool) error {
	if isCallOnly {
		return nil
	}
	h := &c.history
	refusals := h.Renames(h.candidate)
	for _, name := range sorting.Keys(h.candidate.Types) {
		if h.candidate.Hosts(name) {
			refusals = append(refusals, h.RefusalsOf(h.candidate.Types[name])...)
		}
	}
	for _, r := range refusals {
		if r.Type == "" || c.skips(r.Type) {
			continue
		}
		found, err := c.firstEntities(ctx, r.Type)
		if err != nil {
			return err
		}
		if found.Count > 0 {
			c.report.adoptStale(r)
			c.report.explain(Finding{ID: r.ID, Kind: kindEntities, Type: r.Type, Cause: r.Problem, Remedy: r.Advice, group: found, key: r.Lost, needsCode: r.NeedsCode})
		}
	}
	return nil
}

// adoptStale gives a refusal's ID to the finding that snapshots lack the same field.
func (r *Report) adoptStale(refusal builds.Refusal) {
	i := slices.IndexFunc(r.Findings, func(f *Finding) bool {
		isStale := f.Type == refusal.Type && strings.HasPrefix(f.Cause, engine.ErrStale.Error())
		return isStale && refusal.GainedIn != "" && strings.EqualFold(structure.KeyOf(f.Cause), refusal.GainedIn)
	})
	if i >= 0 {
		r.Findings[i].ID = refusal.ID
	}
}

// isAccepted reports whether a finding was accepted by a setting or in the store, or its key was given up.
func (h *history) isAccepted(f *Finding) bool {
	if f.key.Path != "" {
		return !f.needsCode && h.StandingOf(f.Type, f.key) == builds.GivenUp
	}
	return h.IsAccepted(f.ID)
}
