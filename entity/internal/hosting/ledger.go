package hosting

import (
	"cmp"
	"slices"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/entities/engine"
)

// A type's ledger is the stored record of how earlier builds have declared it; see package builds.
// It keeps a new build from reading a renamed field as zero, and an old one from dropping a field
// that it does not know.

// joinedAs returns what a node enters in the ledger of a type.
func joinedAs(t *spec.Type, role string) (builds.Joined, error) {
	declared, err := t.Declaration()
	return builds.Joined{
		Declaration: declared, Role: role, Removed: t.Settings.RemovedFields(), StartAtZero: t.Settings.FieldsStartingAtZero(),
		Views: slices.DeleteFunc(sorting.Keys(declared.Methods), func(name string) bool { return !t.IsView(name) }), Aliases: t.Aliases,
	}.Cached(), err
}

// isRecorded reports whether a node enters the type as it is. Tasks and workflows enter their own
// declarations, and not those of their built-in types.
func isRecorded(t *spec.Type, n *troupe.Node) bool {
	return !t.BuiltIn && n.Store() != nil
}

// admitType refuses a declaration that would misread the type's values. It returns what the node
// should enter once the type has joined.
func admitType(t *spec.Type, n *troupe.Node, role string) (builds.Joined, error) {
	if !isRecorded(t, n) {
		return builds.Joined{}, nil
	}
	joined, err := joinedAs(t, role)
	if cmp.Or(err, t.Check(), t.CheckFields()) != nil {
		return joined, nil // an invalid declaration must not enter the ledger, and Open reports it
	}
	return joined, builds.Of(n).Admit(joined)
}

// newGuard gives a type the guard that checks its arguments against the ledger. It returns the
// guard of its saves, which is nil on a node without ledgers.
func newGuard(t *spec.Type, host builds.Host) engine.Guard {
	if t.BuiltIn {
		return nil
	}
	guard := builds.NewGuard(host, t.Name, func() builds.Joined {
		joined, _ := joinedAs(t, "") // Open has reported any error
		return joined
	})
	if !guard.HasLedger() {
		return nil
	}
	return guard
}
