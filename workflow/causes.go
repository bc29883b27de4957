package workflow

import (
	"crypto/sha256"
	"reflect"
	"slices"
	"unsafe"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/errtree"
)

// This file finds the steps whose failures have made a function or a compensation return an error.

// A certainty says how causes were found. Its values are stored, and a higher one is less certain.
type certainty int

const (
	unrecorded  certainty = iota // release 0.4.0 has stored the failure
	byIdentity                   // the error wraps the values that these steps have returned
	bySentinel                   // it wraps a value that these have returned, but that other code may have too
	byProximity                  // it wraps no step's error, and these were the last before it
)

// causes are failed steps.
type causes struct {
	steps     []string
	certainty certainty
}

func (c *causes) add(other causes) {
	c.steps, c.certainty = append(c.steps, other.steps...), max(c.certainty, other.certainty)
}

// A stepDigest stands for a step's name, so that the causes among all of a run's steps fit into one event.
type stepDigest [8]byte

func digestOfStep(name string) stepDigest {
	sum := sha256.Sum256([]byte(name))
	return stepDigest(sum[:])
}

func digestsOf(steps []string) (all []stepDigest) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(steps))) {
		all = append(all, digestOfStep(name))
	}
	return all
}

func digestSet(digests []stepDigest) map[stepDigest]bool {
	set := map[stepDigest]bool{}
	for _, d := range digests {
		set[d] = true
	}
	return set
}

// A trail has the names of some steps that a branch has passed, also through the branches that it has waited for.
// The nil trail is empty.
type trail struct {
	name    string // may be empty
	earlier [2]*trail
}

func (t *trail) then(name string) *trail { return &trail{name, [2]*trail{t}} }

// with returns the steps of both.
func (t *trail) with(other *trail) *trail {
	switch {
	case other == nil || other == t:
		return t
	case t == nil:
		return other
	}
	return &trail{earlier: [2]*trail{t, other}}
}

// dependents has, by the name of a step, the failed steps that its branch had passed when it got there.
type dependents map[string]*trail

// of returns the steps that may depend on the failure of some others.
func (d dependents) of(failed []string) (names []string) {
	isFailed, found := map[string]bool{}, map[*trail]bool{nil: false}
	for _, name := range failed {
		isFailed[name] = true
	}
	var has func(*trail) bool
	has = func(t *trail) bool {
		if _, known := found[t]; !known {
			found[t] = isFailed[t.name] || has(t.earlier[0]) || has(t.earlier[1])
		}
		return found[t]
	}
	for name, t := range d {
		if has(t) {
			names = append(names, name)
		}
	}
	return names
}

// identityOf returns a key that is equal only for copies of one error value, or nil. An entity.Error equals every
// other with its text, but each that was decoded has its text at another address.
func identityOf(err error) any {
	if constant, is := err.(entity.Error); is { //nolint:errorlint // one node of the tree
		return unsafe.StringData(string(constant)) //nolint:gosec // the address is only compared
	}
	if reflect.ValueOf(err).Comparable() {
		return err
	}
	return nil
}

// An errorLog has the errors that the application's code has got from steps and from Each, by their identity.
type errorLog map[any]causes

// addStep records the error that a step returns.
func (l errorLog) addStep(s *step, err error) {
	key, found := identityOf(err), byIdentity
	if key == identityOf(s.err()) { // every decoding gives this value
		found = bySentinel
	}
	if key != nil {
		l[key] = causes{append(l[key].steps, s.Step), found}
	}
}

// causesOf returns the causes of an error. last has the failed steps that its branch has just waited for.
func (l errorLog) causesOf(err error, last []string) (all causes) {
	errtree.Walk(err, func(e error) (descend bool) {
		c, known := l[identityOf(e)]
		if c.certainty == bySentinel {
			c = c.narrowed(last)
		}
		all.add(c)
		return !known
	})
	if all.certainty == unrecorded {
		return causes{last, byProximity}
	}
	return all
}

// narrowed chooses among the steps that have returned one sentinel.
func (c causes) narrowed(last []string) causes {
	recent := slices.DeleteFunc(slices.Clone(last), func(name string) bool { return !slices.Contains(c.steps, name) })
	if len(recent) == 0 {
		recent = c.steps[len(c.steps)-1:]
	}
	return causes{recent, bySentinel}
}
