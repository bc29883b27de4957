package entity

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/internal/entities/limit"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// Set gives one key its own [PerKey] and [KeyRate], in place of any that were set for it before. Without options,
// the key has the numbers of the whole limit again. Up to 5,000 keys can have their own numbers or a pause.
//
// Like all changes of a limit, it is stored and outlasts deployments. Once it has returned, no grant in the cluster
// breaks it; running attempts go on. After a timeout it may still apply, and can be repeated. It fails inside an
// entity's method.
func (l *Limit) Set(ctx context.Context, on Host, key string, options ...LimitOption) error {
	return l.change(ctx, on, limit.Change{Key: []byte(key), Reset: true, Numbers: limitNumbers(options)})
}

// SetAll is [Limit.Set] for the whole limit, and takes any option. The numbers that it leaves out are the declared
// ones. Keys keep their own.
func (l *Limit) SetAll(ctx context.Context, on Host, options ...LimitOption) error {
	return l.change(ctx, on, limit.Change{All: true, Reset: true, Numbers: limitNumbers(options)})
}

// Pause stops the grants to one key, whose work waits until [Limit.Resume]. It applies like [Limit.Set], and neither
// undoes the other.
func (l *Limit) Pause(ctx context.Context, on Host, key string) error {
	return l.change(ctx, on, limit.Change{Key: []byte(key), Pause: true})
}

// Resume ends the [Limit.Pause] of a key, if it has one.
func (l *Limit) Resume(ctx context.Context, on Host, key string) error {
	return l.change(ctx, on, limit.Change{Key: []byte(key), Resume: true})
}

// PauseAll is [Limit.Pause] for the whole limit.
func (l *Limit) PauseAll(ctx context.Context, on Host) error {
	return l.change(ctx, on, limit.Change{All: true, Pause: true})
}

// ResumeAll ends a [Limit.PauseAll]. Keys that have their own pause keep it.
func (l *Limit) ResumeAll(ctx context.Context, on Host) error {
	return l.change(ctx, on, limit.Change{All: true, Resume: true})
}

func (l *Limit) change(ctx context.Context, on Host, c limit.Change) error {
	joined := work.EndpointOf(on.Component, l.name).Limit()
	if joined == nil {
		return l.named(ErrNotJoined)
	}
	return l.named(joined.Change(ctx, c))
}

// Change implements work.Limit.
func (h *limitHost) Change(ctx context.Context, c limit.Change) error {
	if inMethod(ctx) {
		return withOutcome(errors.New("a method cannot change a limit, because its failure would not undo that; use a task"), Rejected)
	}
	ctx = WithKey(ctx, "") // one request may make several changes
	client := h.client.WithTimeout(0)
	version, err := h.override(ctx, client, overridesID, c)
	if err != nil {
		return err
	}
	_, err = h.apply(ctx, client, limitID, version)
	if err != nil {
		return withOutcome(errors.Join(errors.New("the change is stored, but may not apply yet"), err), Unknown)
	}
	return nil
}

// storeChange is the method of the entity that has the overrides. It returns their version.
func (h *limitHost) storeChange(s *limitState, c Ctx, change limit.Change) (uint64, error) {
	next, err := s.stored().With(change, work.HashKey(string(change.Key)), time.Now().UnixNano())
	if err != nil {
		return 0, Error(err.Error())
	}
	s.Overrides = next
	committed, log := *next, c.Log()
	c.AfterCommit(func(context.Context) {
		h.committed.Store(&committed)
		log.Info("limit changed", slog.String("change", change.String()))
	})
	return next.Version, nil
}

// refresh gives the arbiter's entity the current policy, with overrides of at least the given version.
func (h *limitHost) refresh(s *limitState, c Ctx, version uint64) error {
	next := limit.Policy{Declared: h.declared.Load().numbers}
	if s.Policy != nil {
		next.Overrides = s.Policy.Overrides
	}
	if o := h.committed.Load(); o != nil && o.Version > next.Overrides.Version {
		next.Overrides = *o
	}
	if s.Policy == nil || next.Overrides.Version < version {
		if !h.endpoint.Connected() { // a call can arrive before Join has set the client
			return errors.Join(ErrTemporary, ErrNotJoined)
		}
		state, _, err := h.client.journal.Peek(c, overridesID) // a call would wait while the shard is handed off
		if err != nil {
			return errors.Join(ErrTemporary, err)
		}
		if state != nil {
			next.Overrides = state.(*limitState).stored()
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
func (h *limitHost) Status(ctx context.Context, withKeys bool) (limit.Status, error) {
	return h.status(ctx, h.client, limitID, withKeys)
}

// KeyName implements work.Limit.
func (h *limitHost) KeyName(hash uint64) *string { return h.declared.Load().keys.Name(hash) }
