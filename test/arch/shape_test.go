package arch

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The limits keep each rebuilt package small enough to be read alone.
const (
	maxFields     = 20 // of one struct
	maxMethods    = 35 // of one type, with the unexported functions that take a pointer to it
	maxCycle      = 5  // struct types that all reach each other through their fields
	maxReaches    = 15 // selectors through two of the package's pointers, such as h.s.r.typ
	maxMutexFiles = 3  // files that use one mutex
)

// A rebuilt package keeps the limits, and so do its parts: the packages below its folder internal,
// and those in parts.
type rebuilt struct {
	at    string
	lines int    // the limit on its own lines of code, without blank lines and comments
	parts string // further folders, separated by spaces

	// The exceptions name a type as "package.Type", and a mutex as "package.Type.field".
	settings   string         // structs of settings, which may have any number of fields
	methods    map[string]int // other limits than maxMethods
	mutexFiles map[string]int // other limits than maxMutexFiles
}

var rebuiltPackages = []rebuilt{
	{
		at: "actor", lines: 3000, parts: "internal/basics/cell internal/basics/scheduler",
		methods: map[string]int{"actor.Cell": 45}, mutexFiles: map[string]int{"cell.Core.Mu": 6},
	},
	{at: "entity", lines: 3000},
	{at: "manage", lines: 1000},
	{at: "store/cassandra", lines: 8300},
	{at: "shard", lines: 4300, parts: "internal/cluster/channel internal/cluster/call", settings: "shard.Type shard.config"},
}

func TestRebuiltPackagesKeepTheirLimits(t *testing.T) {
	for _, r := range rebuiltPackages {
		found := false
		for _, s := range load(t, root(t), "") {
			isPart := strings.HasPrefix(s.at, r.at+"/internal/") || slices.Contains(strings.Fields(r.parts), s.at)
			if s.at != r.at && !isPart {
				continue
			}
			found = found || s.at == r.at
			for _, excess := range r.excesses(s, measure(t, s)) {
				t.Errorf("package %q: %s", s.at, excess)
			}
		}
		if !found {
			t.Errorf("there is no package %q", r.at)
		}
	}
}

// excesses describes each limit that a package or a part exceeds.
func (r rebuilt) excesses(s *source, m shape) (all []string) {
	check := func(got, limit int, format string, args ...any) {
		if got > limit {
			all = append(all, fmt.Sprintf("%s: %d, want at most %d", fmt.Sprintf(format, args...), got, limit))
		}
	}
	if s.at == r.at {
		check(m.lines, r.lines, "lines of code")
	}
	for _, name := range slices.Sorted(maps.Keys(m.fields)) {
		if !slices.Contains(strings.Fields(r.settings), s.name+"."+name) {
			check(m.fields[name], maxFields, "fields of %s", name)
		}
		check(m.methods[name], cmp.Or(r.methods[s.name+"."+name], maxMethods), "methods of %s", name)
	}
	check(len(m.cycle), maxCycle, "types in the cycle %v", m.cycle)
	check(m.reaches, maxReaches, "selectors through two pointers")
	for _, name := range slices.Sorted(maps.Keys(m.mutexFiles)) {
		check(len(m.mutexFiles[name]), cmp.Or(r.mutexFiles[s.name+"."+name], maxMutexFiles), "files that use %s", name)
	}
	return all
}

func TestEachExcessIsFound(t *testing.T) {
	repeat := func(n int, format string) (text string) {
		for i := range n {
			text += strings.NewReplacer("N", fmt.Sprint(i), "M", fmt.Sprint((i+1)%n)).Replace(format) + "\n"
		}
		return text
	}
	files := []string{
		"import \"sync\"\n// A comment is no code.\n\ntype locked struct{ mu sync.Mutex }\n" +
			"type wide struct {\n" + repeat(maxFields+1, "fN int") + "}\n" +
			"type busy struct{}\nfunc use(*busy) {}\nfunc newUser(*busy) {}\n" + repeat(maxMethods, "func (busy) mN() {}") +
			repeat(maxCycle+1, "type cN struct{ next *cM; all []*cM }") +
			repeat(maxReaches+1, "func reachN(c c0) any { return c.next.next.next.all }"),
	}
	for i := range maxMutexFiles + 1 {
		files = append(files, fmt.Sprintf("func (l *locked) lock%d() { l.mu.Lock() }\n", i))
	}
	dir := t.TempDir()
	for i, text := range files {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint("f", i, ".go")), []byte("package p\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s, err := parse(dir, "p")
	if err != nil {
		t.Fatal(err)
	}
	m := measure(t, s)
	want := []string{
		"lines of code: 94, want at most 10",
		"methods of busy: 36, want at most 35",
		"fields of wide: 21, want at most 20",
		"types in the cycle [c0 c1 c2 c3 c4 c5]: 6, want at most 5",
		"selectors through two pointers: 16, want at most 15",
		"files that use locked.mu: 4, want at most 3",
	}
	if got := (rebuilt{at: "p", lines: 10}).excesses(s, m); !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	lenient := rebuilt{at: "parent", settings: "p.wide", methods: map[string]int{"p.busy": 36}, mutexFiles: map[string]int{"p.locked.mu": 4}}
	if got := lenient.excesses(s, m); !slices.Equal(got, want[3:5]) {
		t.Errorf("for a part with exceptions, got %q, want %q", got, want[3:5])
	}
}
