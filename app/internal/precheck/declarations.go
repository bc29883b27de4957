package precheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/store/driver"
)

// The kinds of parts and findings. Pipelines read them.
const (
	kindEntities  = "entities"
	kindOpenRuns  = "open runs"
	kindEndedRuns = "ended runs"
	kindMessages  = "messages and reminders"
	kindCalls     = "calls"
	kindSettings  = "settings"
)

const rollbackRemedy = "the later build's data does not fit this one: deploy a build that reads both forms, or move the data back first"

// checkDeclarations compares the build with the recorded ones and with the stored settings. It needs the
// parts that checkData has added, because a change is a finding only if there is data for it to harm.
func (c *checker) checkDeclarations(ctx context.Context) error {
	h := &c.history
	c.report.Compared = []Compared{}
	c.judgeKeptResults()
	for _, old := range h.previous {
		target, err := h.rollbackTarget(ctx, old)
		if err != nil {
			return err
		}
		obstacles := h.candidate.Obstacles(target)
		c.report.Compared = append(c.report.Compared, Compared{
			Build: old.Entry.ID, Started: old.Started, Running: old.RunsOn(h.Live), IsRollback: h.IsRollback(h.id, old.Entry),
			CanRollBack: len(obstacles) == 0, Obstacles: obstacles,
		})
		for _, change := range h.candidate.Changes(old.Build, h.isRollback(old)) {
			if err := c.judge(ctx, change, old); err != nil {
				return err
			}
		}
	}
	c.report.Foreign = sorting.Keys(h.foreign)
	return cmp.Or(c.checkShards(ctx), c.checkProjections(ctx))
}

// judge reports a change if it has the evidence of harm.
func (c *checker) judge(ctx context.Context, change builds.Change, old recorded) (err error) {
	isShownElsewhere := change.Harm == builds.IfLoadFails || change.Harm == builds.IfCallHasData
	if c.skips(change.Type) || c.history.foreign[change.Type] || isShownElsewhere {
		return nil
	}
	isRollback := c.history.isRollback(old)
	f := Finding{ID: change.ID, Kind: kindEntities, Type: change.Type, Cause: change.Problem, Remedy: change.Advice}
	if isRollback && change.Harm != builds.Always {
		f.Remedy = rollbackRemedy
	}
	switch {
	case isRollback && change.IsReversible:
		return nil
	case change.IsType && c.isOfAnotherMode(ctx, change.Type, old):
		c.history.foreign[change.Type] = true
	case change.Harm == builds.Always:
		f.Kind, f.Cause = kindCalls, "the two builds would misread each other: "+f.Cause
	default:
		f.group, err = c.firstEntities(ctx, change.Type)
	}
	if f.Count > 0 || f.Kind == kindCalls {
		c.report.explain(f)
	}
	return err
}

// isOfAnotherMode reports whether a type of old, which the candidate lacks, belongs to another mode of the program.
func (c *checker) isOfAnotherMode(ctx context.Context, typ string, old recorded) bool {
	h := &c.history
	added := h.candidate.Added(old.Build)
	if h.candidate.Renames(old.Build, typ) { // unless the supposed new name is in use beside the old one
		return h.runs(func(b *builds.Build) bool { return !b.Hosts(typ) && slices.ContainsFunc(added, b.Hosts) })
	}
	runsWithout := h.runs(func(b *builds.Build) bool { return !b.Hosts(typ) })
	if runsWithout || h.isRecorded() || !h.candidate.SharesType(old.Build) {
		return true
	}
	// A successor of old would add only new types. One that has been in use has another mode as its host.
	ctx, cancel := context.WithTimeout(ctx, itemLimit)
	defer cancel()
	return slices.ContainsFunc(added, func(name string) bool {
		stored, _, _ := shardlayout.Read(ctx, c.db, driver.TypeID{Cluster: c.node.Name(), Type: name}) // checkShards reports a failure
		return stored.Shards > 0
	})
}

// takeKept returns the sampled entities that keep data under a key, and marks that field as judged.
func (c *checker) takeKept(typ, key string) (found group) {
	for _, p := range c.report.Parts {
		for _, field := range sorting.Keys(p.Kept) {
			if p.Type == typ && p.Kind == kindEntities && structure.KeyOf(field) == key {
				found, p.Kept[field].isJudged = p.Kept[field].group, true
			}
		}
	}
	return found
}

// judgeKeptResults reports the fields that the results of open runs keep. No record describes a step's result,
// so such a field counts as renamed unless a later build may have added it, or it has come from an entity.
func (c *checker) judgeKeptResults() {
	if len(c.history.previous) == 0 || c.history.hasSuccessor() {
		return
	}
	for _, p := range c.report.Parts {
		for _, field := range sorting.Keys(p.Kept) {
			isInEntities := slices.ContainsFunc(c.report.Parts, func(o *Part) bool { return o.Kind == kindEntities && o.Kept[field] != nil })
			if p.Kind == kindOpenRuns && !isInEntities {
				cause := fmt.Sprintf("the replay would ignore stored data: a step's result has the unknown field %.200q", field)
				c.report.find(p.Type+" "+cause, Finding{Kind: p.Kind, Type: p.Type, Cause: cause, group: p.Kept[field].group, Remedy: runsRemedy})
				p.Kept[field].isJudged = true
			}
		}
	}
}

// checkShards reports the types that a node would refuse to join, because their shards differ from the stored
// ones or from those of the running nodes.
func (c *checker) checkShards(ctx context.Context) error {
	layouts := shardlayout.Declared(c.node.Component)
	for _, typ := range slices.DeleteFunc(sorting.Keys(layouts), c.skips) {
		reading, cancel := context.WithTimeout(ctx, itemLimit)
		stored, _, err := shardlayout.Read(reading, c.db, driver.TypeID{Cluster: c.node.Name(), Type: typ})
		err = cmp.Or(layouts[typ].Check(reading, c.db), err)
		cancel()
		if errors.Is(err, shardlayout.ErrLayout) {
			c.addSetting(typ, "a node would not start: "+err.Error(), "keep Shards and ShardOf, or reshard the type before the deployment")
		} else if err != nil {
			return err
		}
		for _, old := range c.history.previous {
			was, is := old.Types[typ].Shards, layouts[typ].Shards
			// Two default counts differ only if the check was not given the deployment's placement.
			isDeclared := old.Types[typ].FixedShards || layouts[typ].IsExplicit
			if isUnstored := stored.Shards == 0 && err == nil; isUnstored && isDeclared && old.RunsOn(c.history.Live) && was != 0 && was != is {
				c.addSetting(typ, fmt.Sprintf("the running nodes have %d shards, and this build has %d", was, is), "keep Shards, or stop all nodes before the deployment")
			}
		}
	}
	return nil
}

// checkProjections reports a projection that Join would refuse, and one that takes the place of another.
func (c *checker) checkProjections(ctx context.Context) error {
	candidate := c.history.candidate
	if len(candidate.Projections) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, itemLimit)
	defer cancel()
	all, err := c.db.ListProjections(ctx, c.node.Name())
	positions := map[string]int64{}
	for _, stored := range all {
		positions[stored.Name] = stored.Position
	}
	for _, stored := range slices.DeleteFunc(all, func(s driver.ProjectionState) bool { return c.skips(s.Type) }) {
		name := "projection " + stored.Name
		if p, isJoined := candidate.Projections[stored.Name]; isJoined && p != (builds.Projection{Source: stored.Type, Workers: stored.Workers}) {
			cause := fmt.Sprintf("a node would not start: it is stored with the source %q and %d workers, and declared with %q and %d", stored.Type, stored.Workers, p.Source, p.Workers)
			c.addSetting(name, cause, "keep the source and Workers, or fill a new read model under a new name")
		}
		for _, old := range c.history.previous {
			next := candidate.RenamedProjections(old.Build)[stored.Name]
			// A projection that runs already, or that has got as far as this one, belongs to another mode of the program.
			isBehind := positions[next] < stored.Position && !c.history.runs(func(b *builds.Build) bool { return b.Projections[next].Source != "" })
			if next != "" && stored.Mode != driver.ProjectionRetired && isBehind {
				r := builds.RenamedProjection(stored.Name, next)
				c.report.explain(Finding{ID: r.ID, Kind: kindSettings, Type: name, Cause: r.Problem, Remedy: r.Advice})
			}
		}
	}
	return err
}

func (c *checker) addSetting(typ, cause, remedy string) {
	c.report.find(typ+" "+cause, Finding{Kind: kindSettings, Type: typ, Cause: cause, Remedy: remedy})
}
