package builds

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

// This file shows the keys that a guard protects in /why, with one entry for each.

const (
	waitProtectedField member.WaitKind = "protected field"

	// An entry ends this long after its data was last met. Calls stop when their sender is gone, but a state stays.
	storedShownFor   = 24 * time.Hour
	argumentShownFor = 15 * time.Minute
	reviewEvery      = 5 * time.Second
)

type shownKeys struct {
	reviews sync.Once
	mu      sync.Mutex
	all     []shownKey // at most maxKeys
}

type shownKey struct {
	key         structure.Key
	value       structure.SkippedValue // the latest
	entity      string                 // the latest that was refused, if any
	first, last time.Time
}

func (s shownKey) hasExpired() bool {
	if s.key.Role == structure.Argument {
		return time.Since(s.last) > argumentShownFor
	}
	return time.Since(s.last) > storedShownFor
}

// showLoss shows the key of an error, if that is a *LossError.
func (g *Guard) showLoss(err error, entity string) {
	if loss, isLoss := errors.AsType[*LossError](err); isLoss {
		g.show(loss.Key, loss.value, entity)
	}
}

// show adds or renews the entry of a key, and logs a new one.
func (g *Guard) show(k structure.Key, v structure.SkippedValue, entity string) {
	g.shown.reviews.Do(func() {
		observe.Of(g.host).Reporters.Add(g.waits)
		if g.recorder != nil {
			go g.review(wake.Context(g.host.Done()))
		}
	})
	now := time.Now()
	if isNew := g.shown.add(shownKey{k, v, entity, now, now}); isNew {
		g.host.Log().Error("the code lacks a field that has data", slog.String("type", g.own().Name), slog.String("field", k.String()),
			slog.String("effect", g.effectOf(k)), slog.String("advice", g.remedies(k)))
	}
}

func (s *shownKeys) add(latest shownKey) (isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.all, func(known shownKey) bool { return known.key == latest.key }); i >= 0 {
		latest.first, latest.entity = s.all[i].first, cmp.Or(latest.entity, s.all[i].entity)
		s.all[i] = latest
		return false
	}
	isNew = len(s.all) < maxKeys
	if isNew {
		s.all = append(s.all, latest)
	}
	return isNew
}

// drop removes the entries that meet a condition, and returns a copy of the others.
func (s *shownKeys) drop(condition func(shownKey) bool) []shownKey {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, condition)
	return slices.Clone(s.all)
}

// review removes an entry once its key is given up, even if no further save or call is tried. It ends with the node.
func (g *Guard) review(ctx context.Context) {
	for wake.Sleep(ctx, reviewEvery) {
		for _, shown := range g.shown.drop(shownKey.hasExpired) {
			l, err := g.read(ctx, shown.value.Key, reviewEvery)
			if err != nil {
				break
			}
			if _, found := l.judge(g.own(), shown.value); found <= givenUp {
				g.shown.drop(func(s shownKey) bool { return s.key == shown.key })
			}
		}
	}
}

func (g *Guard) waits() (waits []member.Wait) {
	for _, shown := range g.shown.drop(shownKey.hasExpired) {
		typ := g.own().Name
		waits = append(waits, member.Wait{
			What: waitProtectedField, About: member.About{Type: typ, ID: shown.entity, Group: "field " + KeyID(typ, shown.key)}, Since: shown.first,
			Why: fmt.Sprintf("this build lacks %v, so %s", shown.key, g.effectOf(shown.key)),
			Act: g.remedies(shown.key),
		})
	}
	return waits
}

func (g *Guard) effectOf(k structure.Key) string {
	own := g.own()
	switch {
	case k.Role == structure.Argument:
		return fmt.Sprintf("the calls to type %q that have data in it fail, and such stored work waits", own.Name)
	case own.Storage == structure.Stored:
		return fmt.Sprintf("the entities of type %q that have data in it cannot be changed", own.Name)
	case k.Role == structure.Event:
		return fmt.Sprintf("the entities of type %q that have data in it are computed without it, get no snapshot, "+
			"and cannot be changed unless its struct embeds wire.Unknown", own.Name)
	}
	return fmt.Sprintf("the entities of type %q that have data in it are computed without it, and get no snapshot", own.Name)
}
