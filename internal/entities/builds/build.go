// Package builds lets the store remember what each build of a service declares, so that a later
// build can be compared with it.
//
// Each type has a ledger of the keys under which its values may have data. [Recorder.Admit] refuses a declaration
// that lacks one of them, and a [Guard] refuses a save or an argument that would lose data under one.
//
// A [Recorder] also stores all of a node's declarations as a [Build], in the background. A [Catalog] lists the stored
// builds. They show renamed types and projections, and [Build.Changes] compares two of them for a check.
package builds

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/structure"
)

// A Build is what a node has joined. Programs with equal declarations are the same build, whatever their
// functions do. Its JSON form is stored.
type Build struct {
	Service     Service               `json:"service"`
	Types       map[string]Type       `json:"types"` // also tasks and workflows, under their entity types' names
	Projections map[string]Projection `json:"projections,omitempty"`
}

// A Service is what all builds of one program have in common.
type Service struct {
	Name  string   `json:"name,omitempty"`  // app.Service.Name; empty if the program has set none
	Main  string   `json:"main,omitempty"`  // the path of the main package
	Roles []string `json:"roles,omitempty"` // sorted
}

// A Type is the declaration of an entity type, a task or a workflow.
type Type struct {
	structure.Record
	Role        string `json:"role,omitempty"` // of the nodes that host it
	Shards      int    `json:"shards"`
	FixedShards bool   `json:"fixedShards,omitempty"` // Shards is not a default, which would yield to a stored count
	// Version is that of a workflow's code, and StartVersion that of its new runs.
	Version      int `json:"version,omitempty"`
	StartVersion int `json:"startVersion,omitempty"`
	// Removed and StartAtZero have the arguments of entity.Removed and entity.StartsAtZero.
	Removed     []string `json:"removed,omitempty"`
	StartAtZero []string `json:"startAtZero,omitempty"`

	// These are known only for the node's own build.
	views   []string          // the methods that only read
	aliases map[string]string // see Joined
	isModel bool              // see Joined
}

// namesOf returns a name, followed by the other names of the method that has it, if there is one.
func (t Type) namesOf(name string) []string {
	method := cmp.Or(t.aliases[name], name)
	others := slices.DeleteFunc(sorting.Keys(t.aliases), func(alias string) bool { return t.aliases[alias] != method })
	others = slices.DeleteFunc(append(others, method), func(other string) bool { return other == name })
	return append([]string{name}, others...)
}

// withAliases repeats each selector that names a method for the other names of that method.
func (t Type) withAliases(selectors []string) []string {
	all := slices.Clone(selectors)
	for _, selector := range selectors {
		name, path, _ := strings.Cut(selector, ":")
		for _, other := range t.namesOf(name)[1:] {
			if path != "" && !slices.Contains(all, other+":"+path) {
				all = append(all, other+":"+path)
			}
		}
	}
	return all
}

// A Projection has the settings that cannot change under a projection's name.
type Projection struct {
	Source  string `json:"source"`
	Workers int    `json:"workers"`
}

func newService(name string, roles []string) Service {
	s := Service{Name: name, Roles: slices.Compact(slices.Sorted(slices.Values(roles)))}
	if info, ok := debug.ReadBuildInfo(); ok {
		s.Main = info.Path
	}
	return s
}

func (s Service) key() string { return fmt.Sprintf("%q %q %q", s.Name, s.Main, s.Roles) }

// Is reports whether two nodes run the same program in the same roles. A missing name matches any, because a
// program can check itself with a configuration that it has not loaded from its settings.
func (s Service) Is(other Service) bool {
	namesMatch := s.Name == other.Name || s.Name == "" || other.Name == ""
	return namesMatch && s.Main == other.Main && slices.Equal(s.Roles, other.Roles)
}

// Continues reports whether b is a build of the same service as other. If the main package has moved, a
// common type must confirm the name, because two services may use their cluster's name as their own.
func (b *Build) Continues(other *Build) bool {
	moved := other.Service
	moved.Main = b.Service.Main
	hasSameName := b.Service.Name != "" && b.Service.key() == moved.key()
	return b.Service.Is(other.Service) || hasSameName && b.SharesType(other)
}

// SharesType reports whether both builds host some type.
func (b *Build) SharesType(other *Build) bool {
	for name := range b.Types {
		if b.Hosts(name) && other.Hosts(name) {
			return true
		}
	}
	return false
}

// Hosts reports whether the build's nodes run the entities of a type, as opposed to only calling them.
func (b *Build) Hosts(typ string) bool {
	t, isJoined := b.Types[typ]
	return isJoined && (t.Role == "" || slices.Contains(b.Service.Roles, t.Role))
}

// WithDefaultsOf returns a copy of b with the shard counts of another build, where neither has declared one.
func (b *Build) WithDefaultsOf(other *Build) *Build {
	c := *b
	c.Types = maps.Clone(b.Types)
	for name, t := range c.Types {
		if o, isJoined := other.Types[name]; isJoined && !t.FixedShards && !o.FixedShards {
			t.Shards = o.Shards
			c.Types[name] = t
		}
	}
	return &c
}

// ID returns a hash of the declarations.
func (b *Build) ID() string {
	hash := sha256.Sum256(b.encode())
	return fmt.Sprintf("%x", hash[:8])
}

func (b *Build) encode() []byte {
	data, _ := json.Marshal(b) // it has only strings, numbers, lists and maps, whose keys are sorted
	return data
}
