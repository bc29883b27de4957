package spec

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/internal/entities/seal"
)

var indexName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,99}$`)

// DeclareIndex adds an index to the type, or else its error. The caller sets the function Of.
func (t *Type) DeclareIndex(name string, hasFunction bool, value erased.Type) *index.Definition {
	d := &index.Definition{Type: t.Name, Name: name, Value: value, Random: !IsBuiltInCodec(t.Settings.Codec)}
	d.Version, d.Encrypts = t.Settings.stateVersion(), t.encryptionProbe(d)
	var err error
	switch {
	case !t.Durable:
		err = callerr.ErrNotDurable
	case !indexName.MatchString(name):
		err = errors.New(`a name has 1 to 100 ASCII letters and digits, and after the first also "_", "." and "-"`)
	case !hasFunction || slices.ContainsFunc(t.Indexes, func(other *index.Definition) bool { return other.Name == name }):
		err = errors.New("it is declared twice, or its function is nil")
	default:
		d.Codec, err = value.NewCodec("index/"+name, t.Settings.Codec)
	}
	if err != nil {
		t.fail(fmt.Errorf("index %.120q: %w", name, err))
	} else {
		t.Indexes = append(t.Indexes, d)
	}
	return d
}

// encryptionProbe returns a function that reports whether the type's codec encrypts the index's
// values. Its keys would then reveal what the codec hides. It returns nil for a built-in codec.
func (t *Type) encryptionProbe(d *index.Definition) func() (bool, error) {
	sealer := seal.New(t.Settings.Codec)
	if sealer == nil {
		return nil
	}
	return func() (bool, error) {
		return sealer.Encrypts(func() ([]byte, error) { return d.Codec.Append(nil, d.Value.New()) })
	}
}

// A FindMode says what a query of an index does in a transaction whose commit cannot check what it
// has read.
type FindMode uint8

// The modes.
const (
	FindUnset     FindMode = iota // the application has not chosen
	FindStrict                    // the query fails
	FindUnchecked                 // the query reads all the same
)

// UncheckedFind is the part of an error's text that names such a store's weakness.
const UncheckedFind = "this store cannot check at a transaction's commit what Find has read"

// CheckFindMode demands the choice from every type with an index, because a transaction of any
// type, on any node, may query it.
func (t *Type) CheckFindMode(storeChecksReads bool) error {
	if len(t.Indexes) == 0 || storeChecksReads || t.Settings.Find != FindUnset {
		return nil
	}
	return fmt.Errorf("entity type %q has an index, and %s, so two transactions could both book one room; give the type one of these options:\n"+
		"\tentity.StrictFind()    // Find fails in a transaction; choose this if none uses it\n"+
		"\tentity.UncheckedFind() // Find reads unchecked in a transaction", t.Name, UncheckedFind)
}
