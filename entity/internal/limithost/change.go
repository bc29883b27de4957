package limithost

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/entity/internal/callers"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/internal/entities/limit"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
)

// Change implements work.Limit. It stores the change, and then waits until the arbiter has it, so
// that no later grant breaks it.
func (h *host) Change(ctx context.Context, c limit.Change) error {
	if running.InMethod(ctx) {
		return callerr.WithOutcome(errors.New("a method cannot change a limit, because its failure would not undo that; use a task"), callerr.Rejected)
	}
	ctx = callers.WithKey(ctx, "") // one request may make several changes
	client := h.client.WithTimeout(0)
	version, err := h.override.Call(ctx, client, overridesID, c)
	if err != nil {
		return err
	}
	_, err = h.apply.Call(ctx, client, limitID, version)
	if err != nil {
		return callerr.WithOutcome(errors.Join(errors.New("the change is stored, but may not apply yet"), err), callerr.Unknown)
	}
	return nil
}

// storeChange is the method of the entity that has the overrides. It returns their version.
func (h *host) storeChange(s *state, c running.Ctx, change limit.Change) (uint64, error) {
	next, err := s.stored().With(change, work.HashKey(string(change.Key)), time.Now().UnixNano())
	if err != nil {
		return 0, actor.Error(err.Error())
	}
	s.Overrides = next
	committed, log := *next, c.Actor.Log()
	c.AfterCommit(func(context.Context) {
		h.committed.Store(&committed)
		log.Info("limit changed", slog.String("change", change.String()))
	})
	return next.Version, nil
}

// refresh gives the arbiter's entity the current policy, with overrides of at least the given
// version. It reads them from the store at its start, and if the version is newer than all that
// this node has seen.
func (h *host) refresh(s *state, c running.Ctx, version uint64) error {
	next := limit.Policy{Declared: h.declared.Load().numbers}
	if s.Policy != nil {
		next.Overrides = s.Policy.Overrides
	}
	if o := h.committed.Load(); o != nil && o.Version > next.Overrides.Version {
		next.Overrides = *o
	}
	if s.Policy == nil || next.Overrides.Version < version {
		if !h.endpoint.Connected() { // a call can arrive before Join has set the client
			return errors.Join(persist.ErrTemporary, callerr.ErrNotJoined)
		}
		stored, _, err := h.client.Journal.Peek(c, overridesID) // a call would wait while the shard is handed off
		if err != nil {
			return errors.Join(persist.ErrTemporary, err)
		}
		if stored != nil {
			next.Overrides = stored.(*state).stored()
		}
	}
	if s.Policy != nil && s.Policy.Declared == next.Declared && s.Policy.Overrides.Version == next.Overrides.Version {
		return nil
	}
	s.Policy = new(next)
	s.Numbers = next.Numbers().String()
	if s.Arbiter != nil {
		s.Arbiter.Set(time.Now().UnixNano(), next.Settings())
	}
	return nil
}

// Status implements work.Limit.
func (h *host) Status(ctx context.Context, withKeys bool) (limit.Status, error) {
	return h.status.Call(ctx, h.client, limitID, withKeys)
}

// KeyName implements work.Limit.
func (h *host) KeyName(hash uint64) *string { return h.declared.Load().keys.Name(hash) }
