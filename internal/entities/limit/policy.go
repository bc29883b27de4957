package limit

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
)

// These bounds keep the overrides within one stored value.
const (
	maxOverrides = 5000
	maxKeyBytes  = 512 << 10 // of all their keys
)

// Overrides are what has been changed at run time. They are stored, and never modified in place.
type Overrides struct {
	Version uint64              `cbor:"1,keyasint"` // rises with each change
	All     Override            `cbor:"2,keyasint"`
	Keys    map[uint64]Override `cbor:"3,keyasint,omitempty"` // by hash
}

// An Override belongs to one key, or to the whole limit.
type Override struct {
	Key      []byte  `cbor:"1,keyasint,omitempty"`
	Numbers  Numbers `cbor:"2,keyasint"`
	PausedAt int64   `cbor:"3,keyasint,omitempty"`
}

// A Change modifies one Override.
type Change struct {
	All           bool // it is for the whole limit
	Key           []byte
	Reset         bool    // drops the earlier numbers
	Numbers       Numbers // are added to those
	Pause, Resume bool
}

// Check reports an invalid change.
func (c Change) Check() error {
	if !c.All && (c.Numbers.Total != nil || c.Numbers.Rate != nil) {
		return errors.New("a key takes only PerKey and KeyRate")
	}
	return c.Numbers.Check()
}

// String describes a valid change.
func (c Change) String() string {
	subject := fmt.Sprintf("key %.100q", c.Key)
	if c.All {
		subject = "the whole limit"
	}
	switch {
	case c.Pause:
		return "paused " + subject
	case c.Resume:
		return "resumed " + subject
	case c.Numbers == Numbers{}:
		return "reset the numbers of " + subject
	}
	return fmt.Sprintf("set %v for %s", c.Numbers, subject)
}

func (o Override) with(c Change, now int64) Override {
	if c.Reset {
		o.Numbers = Numbers{}
	}
	o.Key, o.Numbers = c.Key, c.Numbers.over(o.Numbers)
	if c.Pause {
		o.PausedAt = cmp.Or(o.PausedAt, now)
	} else if c.Resume {
		o.PausedAt = 0
	}
	return o
}

// With returns the overrides after a change. hash is that of its key.
func (o Overrides) With(c Change, hash uint64, now int64) (*Overrides, error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	o.Version++
	if c.All {
		o.All = o.All.with(c, now)
		return &o, nil
	}
	keys := make(map[uint64]Override, len(o.Keys)+1)
	maps.Copy(keys, o.Keys)
	keys[hash] = keys[hash].with(c, now)
	if k := keys[hash]; k.Numbers == (Numbers{}) && k.PausedAt == 0 {
		delete(keys, hash)
	}
	bytes := 0
	for _, k := range keys { // any order: a sum
		bytes += len(k.Key)
	}
	if len(keys) > maxOverrides || bytes > maxKeyBytes {
		return nil, fmt.Errorf("at most %d keys, of %d KiB together, can have their own numbers or a pause; reset and resume some", maxOverrides, maxKeyBytes>>10)
	}
	o.Keys = keys
	return &o, nil
}

// A Policy is a limit's declaration with its overrides.
type Policy struct {
	Declared  Numbers   `cbor:"1,keyasint"`
	Overrides Overrides `cbor:"2,keyasint"`
}

// Numbers returns those that apply to the whole limit.
func (p *Policy) Numbers() Numbers { return p.Overrides.All.Numbers.over(p.Declared) }

// KeyNumbers returns those that apply to the key of an override.
func (p *Policy) KeyNumbers(o Override) Numbers {
	n := o.Numbers.over(p.Numbers())
	return Numbers{PerKey: n.PerKey, KeyRate: n.KeyRate}
}

// Settings returns the policy in the form that an Arbiter takes.
func (p *Policy) Settings() Settings {
	n := p.Numbers()
	s := Settings{
		PerKey: valueOf(n.PerKey), Total: valueOf(n.Total), Interval: n.Rate.interval(), Burst: n.burst(),
		keyInterval: n.KeyRate.interval(), paused: p.Overrides.All.PausedAt != 0, keys: map[uint64]keySettings{},
	}
	for hash, o := range p.Overrides.Keys { // any order: it fills a map
		own := p.KeyNumbers(o)
		s.keys[hash] = keySettings{valueOf(own.PerKey), own.KeyRate.interval(), o.PausedAt != 0}
	}
	return s
}

// TakesBack reports whether a permit that is not used should be returned. One of a mere rate blocks nothing,
// but it must not start an attempt long after a pause.
func (p *Policy) TakesBack() bool {
	for _, o := range p.Overrides.Keys { // any order: one is enough
		if o.Numbers.PerKey != nil || o.PausedAt != 0 {
			return true
		}
	}
	n := p.Numbers()
	return n.PerKey != nil || n.Total != nil || p.Overrides.All.PausedAt != 0
}
