package wire

import (
	"errors"
	"fmt"
	"reflect"
	"sync"
)

// RegisterError gives a sentinel error a wire name, so that errors.Is finds it in an error from
// another node. Both nodes must register it; a node that has not still receives the text.
// Constants of type actor.Error and the errors of package context need no registration.
//
// RegisterError returns err, for use in a package variable. It panics if the name is invalid or
// belongs to another error, or if err is nil or not comparable.
func RegisterError(name string, err error) error {
	if problem := sentinels.add(name, err); problem != nil {
		panic(fmt.Errorf("wire: register error %q: %w", name, problem))
	}
	return err
}

// sentinels is process-wide because the identity of a sentinel is.
var sentinels registry

type registry struct {
	mu  sync.RWMutex
	all []sentinel // append only
}

type sentinel struct {
	name string
	err  error
}

func (r *registry) add(name string, err error) error {
	if problem := checkName(name); problem != nil {
		return problem
	}
	if err == nil || !reflect.ValueOf(err).Comparable() {
		return errors.New("a sentinel must be non-nil and comparable")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.all {
		if s.name != name {
			continue
		}
		if s.err != err { //nolint:errorlint // identity, not a match
			return fmt.Errorf("the name belongs to another error: %w", s.err)
		}
		return nil
	}
	r.all = append(r.all, sentinel{name, err})
	return nil
}

func (r *registry) list() []sentinel {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.all
}

// in returns the registered errors that err matches.
func (r *registry) in(err error) (found []cause) {
	for _, s := range r.list() {
		if len(found) < maxCauses && errors.Is(err, s.err) {
			found = append(found, cause{causeRegistered, s.name})
		}
	}
	return found
}

// named returns the error registered under name, or nil.
func (r *registry) named(name string) error {
	for _, s := range r.list() {
		if s.name == name {
			return s.err
		}
	}
	return nil
}
