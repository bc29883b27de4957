package precheck

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/builds"
)

// A history relates the checked build to the recorded ones.
type history struct {
	*builds.History
	from      builds.Store
	candidate *builds.Build
	id        string // under which the candidate is recorded, or would be
	// previous has the builds of the candidate's service that run now, or else the last one. See also addOwnMode.
	previous []recorded
	// foreign has the types that the candidate lacks, and that another service or mode hosts.
	foreign map[string]bool
}

type recorded struct {
	builds.Entry
	*builds.Build
}

func readHistory(ctx context.Context, from builds.Store, declared *builds.Recorder, cfg troupe.Config, accepted []string) (h history, err error) {
	ctx, cancel := context.WithTimeout(ctx, itemLimit)
	defer cancel()
	h.from = from
	if h.candidate, err = declared.Build(cfg.Roles); err != nil {
		return h, fmt.Errorf("describe the declarations: %w", err)
	}
	if h.History, err = from.History(ctx, accepted); err != nil {
		return h, fmt.Errorf("list the recorded builds: %w", err)
	}
	var current []recorded
	for _, e := range h.CurrentOfEach(h.Live) {
		b, err := from.Load(ctx, e.ID)
		if err != nil {
			return h, fmt.Errorf("read a recorded build: %w", err)
		} else if b != nil {
			current = append(current, recorded{e, b})
		}
	}
	h.identify(current)
	h.divide(current, cfg.CallOnly)
	return h, h.addOwnMode(ctx, from)
}

// identify sets the candidate's ID. A default shard count depends on the placement, which the check's settings need
// not repeat, so the candidate is also sought with the default counts of each current build.
func (h *history) identify(current []recorded) {
	h.id = h.candidate.ID()
	for _, r := range current {
		id := h.candidate.WithDefaultsOf(r.Build).ID()
		if _, found := h.Find(id); found && !h.isRecorded() {
			h.id = id
		}
	}
}

// rollbackTarget returns the build to which a deployment after old could return. If old is the candidate itself, that
// deployment has happened, and its predecessor is meant.
func (h *history) rollbackTarget(ctx context.Context, old recorded) (*builds.Build, error) {
	var before builds.Entry
	for _, e := range h.Entries {
		isEarlier := e.Service.Is(old.Build.Service) && before.Number < e.Number && e.Number < old.Number
		if old.Entry.ID == h.id && isEarlier && h.SharesType(e, h.candidate) {
			before = e
		}
	}
	if before.ID == "" {
		return old.Build, nil
	}
	ctx, cancel := context.WithTimeout(ctx, itemLimit)
	defer cancel()
	b, err := h.from.Load(ctx, before.ID)
	return cmp.Or(b, old.Build), err
}

// addOwnMode handles a candidate whose previous builds may all be of other modes of the program, because
// they host types that it lacks. It adds the latest build that has hosted one of the candidate's other types.
func (h *history) addOwnMode(ctx context.Context, from builds.Store) error {
	hasOtherTypes := func(r recorded) bool { return len(r.Added(h.candidate)) > 0 }
	if len(h.previous) == 0 || h.isRecorded() || slices.ContainsFunc(h.previous, func(r recorded) bool { return !hasOtherTypes(r) }) {
		return nil
	}
	uncovered := h.candidate.Added(h.previous[0].Build)
	for _, r := range h.previous {
		uncovered = slices.DeleteFunc(uncovered, r.Hosts)
	}
	for _, e := range slices.Backward(h.Entries) {
		if len(uncovered) == 0 || !e.Service.Is(h.candidate.Service) {
			continue
		}
		b, err := from.Load(ctx, e.ID)
		if err != nil {
			return fmt.Errorf("read a recorded build: %w", err)
		}
		if b != nil && slices.ContainsFunc(uncovered, b.Hosts) {
			h.previous = append(h.previous, recorded{e, b})
			break
		}
	}
	return nil
}

// divide sets previous and foreign from the current builds of all services, which are in the order of their starts.
func (h *history) divide(current []recorded, isCallOnly bool) {
	runs := func(r recorded) bool { return r.RunsOn(h.Live) }
	isOwn := func(r recorded) bool { return !isCallOnly && h.candidate.Continues(r.Build) }
	// If one program runs in several modes, those without any of the candidate's types count as other services.
	hasModes := slices.ContainsFunc(current, func(r recorded) bool { return isOwn(r) && runs(r) && h.candidate.SharesType(r.Build) })
	var own, others []recorded
	for _, r := range current {
		if isOwn(r) && (!hasModes || h.candidate.SharesType(r.Build)) {
			own = append(own, r)
		} else {
			others = append(others, r)
		}
	}
	h.previous = own[max(len(own)-1, 0):]
	if slices.ContainsFunc(own, runs) {
		h.previous = slices.DeleteFunc(own, func(r recorded) bool { return !runs(r) })
	}
	h.foreign = map[string]bool{}
	for _, other := range others {
		for typ := range other.Types {
			_, isJoined := h.candidate.Types[typ]
			// A stopped service may be this one under former roles, so it cannot take over a type.
			wasOwn := slices.ContainsFunc(h.previous, func(r recorded) bool { return r.Hosts(typ) })
			if !isJoined && other.Hosts(typ) && (runs(other) || !wasOwn) {
				h.foreign[typ] = true
			}
		}
	}
}

// runs reports whether one of the previous builds runs now and meets a condition.
func (h *history) runs(condition func(*builds.Build) bool) bool {
	return slices.ContainsFunc(h.previous, func(r recorded) bool { return r.RunsOn(h.Live) && condition(r.Build) })
}

func (h *history) isRecorded() bool {
	_, found := h.Find(h.id)
	return found
}

// isRollback reports whether the candidate came before a build. A node without types records nothing, and
// stands for the time before the first deployment.
func (h *history) isRollback(from recorded) bool {
	return len(h.candidate.Types) == 0 || h.IsRollback(h.id, from.Entry)
}

// hasSuccessor reports whether a later build of the service has run, whose added fields the data may have.
func (h *history) hasSuccessor() bool {
	return slices.ContainsFunc(h.Entries, func(e builds.Entry) bool { return e.Service.Is(h.candidate.Service) && h.IsRollback(h.id, e) })
}
