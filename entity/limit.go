package entity

import (
	"errors"
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/limit"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A Limit bounds the attempts of tasks and workflow steps across the cluster. Each attempt needs a permit,
// which it holds until its function returns. A free permit goes to the key that holds the fewest, and then to
// the one that has recently used the least time. Within a key, a higher [Priority] goes first, and then first attempts
// and retries take turns, each in the order of their age.
type Limit struct {
	name    string
	numbers limit.Numbers
	err     error
	keys    *work.KeyNames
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
func NewLimit(name string, options ...LimitOption) *Limit {
	l := &Limit{keys: new(work.KeyNames), name: name, numbers: limitNumbers(options)}
	l.joiner = newJoiner(func(n *troupe.Node, s []Sharding) error { return l.Join(n, s...) }, l.In)
	l.err = l.numbers.Check()
	if !validTaskName(name) {
		l.err = errors.New("a limit's name has 1 to 100 letters, digits, - _ and dots")
	}
	return l
}

// For returns the option that puts a step or a task under the limit, with a key such as a tenant. Pass it
// to a workflow's step, to [Task.With] or to [NewTask]. Each can have one limit.
func (l *Limit) For(key string) Option {
	return func(o *settings) {
		need := &o.retry.Need
		o.twoLimits = o.twoLimits || need.Limit != "" && need.Limit != l.name
		need.Limit, need.Key = l.name, l.keys.Hash(key)
	}
}

// Priority orders the waiting work of one key of a [Limit]. The highest goes first, and the default is 0.
func Priority(n int) Option { return func(o *settings) { o.retry.Need.Priority = n } }

// Join registers the limit on a node, which needs a store. Call it on every node that runs or starts the
// limited work. At most one Sharding may be given; a limit has one shard.
func (l *Limit) Join(n *troupe.Node, sharding ...Sharding) error {
	if l.err != nil {
		return l.named(l.err)
	}
	return l.named(joinLimit(l, n, sharding))
}

// In is [Limit.Join] for a Sandbox. Another limit of the same name replaces the numbers.
func (l *Limit) In(s *Sandbox) error {
	if l.err != nil {
		return l.named(l.err)
	}
	return l.named(sandboxLimit(l, s))
}

func (l *Limit) named(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("limit %q: %w", l.name, err)
}
