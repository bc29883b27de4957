package wire

import (
	"reflect"
	"runtime/debug"
	"strings"
	"sync"

	"github.com/troupe-go/troupe/internal/basics/structure"
)

// hiddenFields returns the fields in t that CBOR skips only because of the tag json:"-".
func hiddenFields(t reflect.Type) []structure.HiddenField {
	s := hiddenSearch{walk: walk{rules: CBOR.(structural).rules()}, seen: map[reflect.Type]bool{}}
	s.visit(t, "struct", true)
	return s.found
}

// A hiddenSearch visits each type once, so that its cost stays low if many types point to each other.
type hiddenSearch struct {
	walk
	seen  map[reflect.Type]bool
	found []structure.HiddenField
}

// visit searches t. An unnamed type gets its name and its module from the field that has it.
func (s *hiddenSearch) visit(t reflect.Type, name string, own bool) {
	encodesItself := s.rules.builtin[t] || t.Kind() != reflect.Pointer && s.rules.ownFormOf(t) != nil
	if s.seen[t] || encodesItself {
		return
	}
	if t.Name() != "" {
		s.seen[t] = true
		name, own = t.Name(), isInProgramModule(buildInfo(), t.PkgPath())
	}
	switch t.Kind() {
	case reflect.Map:
		s.visit(t.Key(), name, own)
		s.visit(t.Elem(), name, own)
	case reflect.Pointer, reflect.Slice, reflect.Array:
		s.visit(t.Elem(), name, own)
	case reflect.Struct:
		for f := range t.Fields() {
			s.visitField(f, name+"."+f.Name, own)
		}
	default:
	}
}

func (s *hiddenSearch) visitField(f reflect.StructField, name string, own bool) {
	switch {
	case !f.IsExported() && !f.Anonymous:
	case !s.tagOf(f).skip:
		s.visit(f.Type, name, own)
	case f.Tag.Get("cbor") == "":
		s.found = append(s.found, structure.HiddenField{Name: name, Own: own})
	}
}

// buildInfo is empty for a program that was built without module information.
var buildInfo = sync.OnceValue(func() *debug.BuildInfo {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info
	}
	return new(debug.BuildInfo)
})

// isInProgramModule reports whether a package belongs to the module of the running program, whose author can edit it.
func isInProgramModule(build *debug.BuildInfo, pkg string) bool {
	const fromFiles = "command-line-arguments" // the go command's name for a package that is given as a list of files
	pkg = strings.TrimSuffix(pkg, "_test")
	if pkg == "main" || pkg == fromFiles {
		return true
	}
	module := moduleOf(build, pkg)
	if module == nil {
		return false
	}
	// After "go run main.go", the program's module is listed as a dependency without a version.
	isUnversioned := module.Version == "(devel)" && module.Replace == nil
	return module == &build.Main || build.Path == fromFiles && isUnversioned
}

// moduleOf returns the module of a package, or nil. The longest path wins, because modules can be nested.
func moduleOf(build *debug.BuildInfo, pkg string) (found *debug.Module) {
	for _, m := range append([]*debug.Module{&build.Main}, build.Deps...) {
		contains := pkg == m.Path || strings.HasPrefix(pkg, m.Path+"/")
		if contains && (found == nil || len(m.Path) > len(found.Path)) {
			found = m
		}
	}
	return found
}
