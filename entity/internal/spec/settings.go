package spec

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
)

// Settings are what the options of a type, a task, a stream or a workflow's step have set. All
// share one type of option, so each checks that it has got only its own. The lists are strings,
// which keeps Settings comparable.
type Settings struct {
	*persist.Options // never nil

	Backlog  int            // how many stored messages may wait for an entity; 0 for the default
	Attempts int            // how often a stored message or a task may fail; 0 for the default
	Expire   *time.Duration // nil without Expire
	KeepDead *time.Duration // nil without KeepDeadLetters
	Find     FindMode

	Upcasts              string // the names of the upcasts, one on each line
	Removed, StartAtZero string // the fields that those options name, one on each line

	BatchJoins bool
	KeepOnMove bool
	KeepTimers bool // implies KeepOnMove

	Retry     work.Policy // of a task or a step; a type may set only RetryFor
	Parallel  int         // of a task
	TwoLimits bool        // the options have named different limits, which is an error
}

// Apply returns the settings that some options set.
func Apply[Option ~func(*Settings)](options ...Option) Settings {
	s := Settings{Options: new(persist.Options)}
	for _, o := range options {
		o(&s)
	}
	return s
}

// RetryPolicy lets work.Option change the policy.
func (s *Settings) RetryPolicy() *work.Policy { return &s.Retry }

// RemovedFields returns the fields that the option Removed has named.
func (s *Settings) RemovedFields() []string { return fieldsIn(s.Removed) }

// FieldsStartingAtZero returns the fields that the option StartsAtZero has named.
func (s *Settings) FieldsStartingAtZero() []string { return fieldsIn(s.StartAtZero) }

func fieldsIn(lines string) []string {
	return strings.FieldsFunc(lines, func(r rune) bool { return r == '\n' })
}

// stateVersion changes when the same stored data may give another state, so that indexes are then
// rebuilt. It is empty for the first version.
func (s *Settings) stateVersion() string {
	name := cmp.Or(s.StateName, "state")
	if name == "state" && s.Upcasts == "" {
		return ""
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%q %q", name, slices.Sorted(strings.Lines(s.Upcasts)))))
}

// IsForWork reports whether the settings have nothing that only an entity type can use. A codec is
// allowed.
func (s *Settings) IsForWork() bool {
	stored := *s.Options
	stored.Codec = nil
	return s.Backlog == 0 && s.KeepDead == nil && !s.KeepOnMove && !s.BatchJoins && s.Find == FindUnset && reflect.ValueOf(stored).IsZero()
}

// Policy returns the retry policy of a task or a step, with its defaults.
func (s *Settings) Policy() (work.Policy, error) {
	switch need := s.Retry.Need; {
	case s.TwoLimits:
		return work.Policy{}, errors.New("a task or a step can have only one limit")
	case need.Limit == "" && need != work.Need{}:
		return work.Policy{}, errors.New("the option Priority needs a limit")
	}
	p := s.Retry
	p.Attempts = s.Attempts
	return p.Complete()
}
