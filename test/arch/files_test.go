package arch

import (
	"go/ast"
	"go/importer"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The layers of store/cassandra share too much to be packages, so the compiler cannot keep their order.
func TestCassandrasFilesUseNoHigherLayer(t *testing.T) {
	const at = "store/cassandra"
	layers := []string{"doc", "entity", "feed", "settle", "commit", "upkeep", "query", "open", "copy", "store"}
	s := load(t, root(t), at)[0]
	exports, err := listExports([]string{module + "/" + at})
	if err != nil {
		t.Fatal(err)
	}
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	pkg, err := (&types.Config{Importer: importer.ForCompiler(s.fset, "gc", lookupIn(exports))}).Check(at, s.fset, s.files, info)
	if err != nil {
		t.Fatal(err)
	}
	layerOf := func(file string) int {
		prefix, _, _ := strings.Cut(strings.TrimSuffix(filepath.Base(file), ".go"), "_")
		return slices.Index(layers, prefix)
	}
	for _, f := range s.files {
		if name := s.fset.File(f.Pos()).Name(); layerOf(name) < 0 {
			t.Errorf("the name of %s begins with none of the layers %v", name, layers[1:])
		}
	}
	for id, used := range info.Uses {
		if used.Pkg() != pkg {
			continue
		}
		if from, to := s.fset.Position(id.Pos()), s.fset.Position(used.Pos()); layerOf(from.Filename) < layerOf(to.Filename) {
			t.Errorf("%s:%d uses %s of %s, which is in a higher layer", filepath.Base(from.Filename), from.Line, id.Name, filepath.Base(to.Filename))
		}
	}
}
