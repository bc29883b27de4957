// Package entitytest checks that a change to an entity type is safe to deploy.
package entitytest

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/troupe-go/troupe/internal/basics/structure"
)

var update = flag.Bool("entity.update", false, "write the schemas of entity types into their files")

// Declared is an *entity.Type or an *entity.Task.
type Declared interface {
	Declaration() (structure.Declaration, error)
}

// CheckSchema compares a type or a task with the schema in the file at path. It fails if data or calls of the
// recorded version would be lost or refused, and says what to do. A compatible change passes.
//
// With the flag -entity.update it writes the file instead. Commit that file, and update it with each
// release.
//
// CheckSchema calls a custom codec to find out whether it wraps a built-in one, so give it a working key.
func CheckSchema(t testing.TB, path string, typ Declared) {
	t.Helper()
	declared, err := typ.Declaration()
	if err != nil {
		t.Fatal(err)
	}
	for _, field := range declared.Hidden() {
		t.Errorf(`entity %q: the tag json:"-" keeps field %s from being stored or sent: %s`, declared.Name, field, structure.HiddenAdvice)
	}
	text, err := json.MarshalIndent(declared.Summary(), "", "  ")
	if err == nil && *update {
		err = errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, append(text, '\n'), 0o644))
	}
	if err != nil {
		t.Fatal(err)
	}
	recorded, err := read(path)
	if errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("no schema is recorded in %s: run go test -entity.update in this package and commit the file", path)
	} else if err != nil {
		t.Fatalf("%s is not an entity schema (%v): restore it, or run go test -entity.update", path, err)
	}
	breaks := declared.SummaryLike(recorded).Breaks(recorded)
	for _, problem := range breaks {
		t.Errorf("entity %q: %s", declared.Name, problem)
	}
	if added := declared.SummaryLike(recorded).MissingFromSnapshots(recorded); len(added) > 0 {
		t.Logf("entity %q: stored snapshots lack %q; if Apply computes them from existing events, give the state a new entity.StateName, "+
			"and with KeepEvents an entity.Upcast", declared.Name, added)
	}
	if len(breaks) > 0 {
		t.Logf("if no stored data and no running node depends on %s any more, run go test -entity.update", path)
	} else if !recorded.Detailed {
		t.Logf("%s covers neither pointers nor the fields behind a custom codec; run go test -entity.update", path)
	} else if again, _ := parse(text); !reflect.DeepEqual(again, recorded) {
		t.Logf("entity %q has changed compatibly; run go test -entity.update so that %s covers the additions", declared.Name, path)
	}
}

func read(path string) (structure.Summary, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return structure.Summary{}, err
	}
	return parse(bytes.TrimPrefix(text, []byte("\uFEFF")))
}

func parse(text []byte) (s structure.Summary, err error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err = d.Decode(&s); err == nil && (s.Name == "" || s.Storage == "" || d.More()) {
		err = errors.New("it must be one object with the keys entity and storage")
	}
	return s, err
}
