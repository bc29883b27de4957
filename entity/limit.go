package entity

import (
	"context"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity/internal/limithost"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/entities/limit"
)

// A Limit bounds the attempts of tasks and workflow steps across the cluster. Each attempt needs a permit,
// which it holds until its function returns. A free permit goes to the key that holds the fewest, and then to
// the one that has recently used the least time. Within a key, a higher [Priority] goes first, and then first attempts
// and retries take turns, each in the order of their age.
type Limit struct {
	handle spec.Handle // of a *limithost.Limit
	joiner
}

// A LimitOption sets a number of a [Limit]. A deployment may change it, and so may [Limit.Set] and [Limit.SetAll].
type LimitOption func(*limitSettings)

type limitSettings limit.Numbers

// PerKey allows n attempts at once for each key.
func PerKey(n int) LimitOption { return func(s *limitSettings) { s.PerKey = &n } }

// Total allows n attempts at once over all keys.
func Total(n int) LimitOption { return func(s *limitSettings) { s.Total = &n } }

// Rate allows n attempts to begin in each period, over all keys. They are evenly spaced, except for a [Burst].
func Rate(n int, period time.Duration) LimitOption {
	return func(s *limitSettings) { s.Rate = &limit.Rate{Count: n, Period: period} }
}

// Burst lets n attempts begin ahead of the [Rate] after a quiet time. The default is what the rate allows in
// 50 ms, which is none below 20 a second.
func Burst(n int) LimitOption { return func(s *limitSettings) { s.Burst = &n } }

// KeyRate allows n attempts to begin in each period for each key, and must allow at least one a minute. They are
// evenly spaced, except for what the rate allows in 50 ms. After the limit has moved or restarted, each key waits period/n.
func KeyRate(n int, period time.Duration) LimitOption {
	return func(s *limitSettings) { s.KeyRate = &limit.Rate{Count: n, Period: period} }
}

func limitNumbers(options []LimitOption) limit.Numbers {
	var s limitSettings
	for _, set := range options {
		set(&s)
	}
	return limit.Numbers(s)
}

// NewLimit declares a limit. Its name has letters, digits, - _ and dots. Without options it allows
// everything. [Limit.Join] reports any error in the declaration.
//
//go:noinline
func NewLimit(name string, options ...LimitOption) *Limit {
	l := &Limit{handle: spec.Hide(limithost.Declare(name, limitNumbers(options)))}
	l.joiner = newJoiner(func(n *troupe.Node, s []Sharding) error { return l.Join(n, s...) }, l.In)
	return l
}

// For returns the option that puts a step or a task under the limit, with a key such as a tenant. Pass it
// to a workflow's step, to [Task.With] or to [NewTask]. Each can have one limit.
//
//go:noinline
func (l *Limit) For(key string) Option { return func(o *settings) { revealLimit(l).Apply(o, key) } }

// Priority orders the waiting work of one key of a [Limit]. The highest goes first, and the default is 0.
func Priority(n int) Option { return func(o *settings) { o.Retry.Need.Priority = n } }

// Join registers the limit on a node, which needs a store. Call it on every node that runs or starts the
// limited work. At most one Sharding may be given; a limit has one shard.
//
//go:noinline
func (l *Limit) Join(n *troupe.Node, sharding ...Sharding) error {
	return revealLimit(l).Join(n, sharding)
}

// In is [Limit.Join] for a Sandbox. Another limit of the same name replaces the numbers.
//
//go:noinline
func (l *Limit) In(s *Sandbox) error { return revealLimit(l).In(revealSandbox(s)) }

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

//go:noinline
func (l *Limit) change(ctx context.Context, on Host, c limit.Change) error {
	return revealLimit(l).Change(ctx, on.Component, c)
}
