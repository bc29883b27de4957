// Package discover finds nodes to join through, from a [Static] list or from [DNS]. If none is in a
// cluster, they elect one to bootstrap it.
//
// To add a source, implement [Seeds]. A node polls it, one call at a time, for as long as it runs.
// The implementations here cache nothing and are safe for concurrent use.
package discover

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// An Address is the host and port that a node advertises.
type Address = member.Address

// ParseAddress reads host:port, IPv6 hosts in brackets, into the form in which
// addresses are compared: lower case, without a trailing dot.
func ParseAddress(s string) (Address, error) { return member.ParseAddress(s) }

// Seeds finds nodes that are in the cluster or look for it.
type Seeds interface {
	// Find returns advertised addresses, sorted and unique, possibly including the caller's. An
	// empty result is not an error. After an error it is called again.
	Find(ctx context.Context) ([]Address, error)
}

// A Registry is a source that can list every running node, such as an orchestrator's API. A cluster
// is then bootstrapped only when all listed nodes have answered that they are in none, so a
// partition cannot cause a second one, and no number of required contacts is needed.
type Registry interface {
	Seeds
	// Complete reports whether Find returns each running node exactly once, never from a stale
	// cache. The result must not change.
	Complete() bool
}

// Static is a list of host:port that never changes.
type Static []string

// Find reads the list; the error names the entry that is no address.
func (s Static) Find(context.Context) ([]Address, error) {
	found := make([]Address, len(s))
	for i, text := range s {
		var err error
		if found[i], err = ParseAddress(text); err != nil {
			return nil, err
		}
	}
	return ordered(found), nil
}

// Validate reports entries that are not addresses.
func (s Static) Validate() error {
	_, err := s.Find(context.Background())
	return err
}

func (s Static) String() string { return "list " + strings.Join(s, ",") }

func ordered(found []Address) []Address {
	sorting.Func(found, Address.Compare)
	return slices.Compact(found)
}

// Parse reads where to find seeds, as flags of programs have it:
//
//	dns:NAME:PORT   the IP addresses of a name, each with the port
//	srv:NAME        the service records of a name, as _dad._tcp.example.com
//	HOST:PORT,...   a list
func Parse(s string) (Seeds, error) {
	kind, rest, _ := strings.Cut(s, ":")
	switch kind {
	case "dns":
		a, err := ParseAddress(rest)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", s, err)
		}
		d := DNS{Name: a.Host, Port: a.Port}
		return d, d.Validate()
	case "srv":
		d := DNS{Name: rest}
		return d, d.Validate()
	default:
		list := Static(strings.Split(s, ","))
		return list, list.Validate()
	}
}
