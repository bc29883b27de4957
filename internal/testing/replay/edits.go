package replay

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// addedSource is the file that the runtime gains.
//
//go:embed runtime.go.txt
var addedSource string

// An edit replaces a text that occurs once in a source file. In the new text, $0 is the old
// one, and ON is true if the process has a seed.
type edit struct{ file, old, new string }

// edits fit Go 1.26 on linux/amd64.
var edits = []edit{
	{"runtime/runtime1.go", "var dbgvars = []*dbgVar{", `$0{name: "replay", value: &replay.seed}, {name: "replayyield", value: &replay.yield},`},

	// The seed is the only source of randomness: for hash keys, maps, select, timers, math/rand and crypto/rand.
	{"runtime/rand.go", "func bootstrapRand() uint64 {", "$0 if ON { return replayRand() }"},
	{"runtime/rand.go", "func rand() uint64 {", "$0 if ON { return replayRand() }"},
	{"runtime/select.go", "j := cheaprandn(", "j := randn("},
	{"runtime/synctest.go", "func synctestRun(f func()) {", "$0 replay.draws, replay.pointers, getg().m.p.ptr().schedtick = 0, 0, 0"},
	{"runtime/time.go", "t.rand = cheaprand()", "t.rand = rand32()"},
	{"runtime/vgetrandom_linux.go", "(ret int, supported bool) {", "$0 if ON { return replayFill(p), true }"},

	// There is one processor, no goroutine is locked to a thread, and the real clock decides nothing.
	{"runtime/proc.go", "if procresize(procs) != nil {", "if ON { procs, debug.gcstoptheworld, MemProfileRate = 1, 2, 0 }; $0"},
	{"runtime/debug.go", "func GOMAXPROCS(n int) int {", "$0 if ON { return 2 }"},
	{"runtime/proc.go", "if haveSysmon {", "if haveSysmon && !ON {"},
	{"runtime/proc.go", "func dolockOSThread() {", "$0 if ON { return }"},
	{"runtime/sema.go", "func internal_sync_nanotime() int64 {", "$0 if ON { return 1 }"},

	// Allocations vary with paths and with the files that a process reads, so nothing may depend on
	// them. Pointers are hashed by their first use. So are the channels of a select sorted, since that
	// is the order in which its timers start. No garbage is collected below 2 GiB.
	{"runtime/malloc.go", "randomizeHeapBase = goexperiment", "randomizeHeapBase = false && goexperiment"},
	{"runtime/alg.go", "cpu.X86.HasAES &&", "!ON && $0"},
	{"runtime/hash64.go", "uintptr(readUnaligned64(p))", "uintptr(replayWord(readUnaligned64(p)))"},
	{"runtime/select.go", "func (c *hchan) sortkey() uintptr {", "$0 if a := uint64(uintptr(unsafe.Pointer(c))); ON { return uintptr(replayWord(a) | a) }"},
	{"runtime/mgc.go", "trigger, _ := gcController.trigger()\n\t\treturn", "if ON { return gcController.heapLive.Load() >= 2*gcController.heapMarked+2<<30 }; $0"},
	{"runtime/mgcscavenge.go", "func (s *scavengerState) wake() {", "$0 if ON { return }"},

	// The seed also decides which goroutine runs next.
	{"runtime/proc.go", "if randomizeScheduler && next &&", "if (randomizeScheduler || ON && gp.bubble != nil) && next &&"},
	{"sync/mutex.go", "func (m *Mutex) Lock() {", "func replayYield(); $0 replayYield()"},

	// Each bubble ends by printing a hash of the goroutine switches.
	{"runtime/proc.go", "func execute(gp *g, inheritTime bool) {", "$0 replayNote(gp)"},
	{"runtime/synctest.go", "\tif total != 1 {", "replayPrint(); $0"},
}

// libraryEdits remove what depends on addresses in Troupe itself. This cache draws a random number
// after a miss, so two addresses that collide in it would change the rest of the run.
var libraryEdits = []edit{
	{"shard/internal/host/directory.go", "uintptr(unsafe.Pointer(unsafe.StringData(id)))", "uintptr(maphash.String(d.seed, id))"},
}

// applyEdits edits files below root. It reads those that sources lacks, and stores the results there.
func applyEdits(sources map[string]string, root string, edits []edit) error {
	for _, e := range edits {
		path := filepath.Join(root, e.file)
		text, err := read(sources, path)
		if err != nil {
			return err
		}
		if n := strings.Count(text, e.old); n != 1 {
			return fmt.Errorf("%s has %q %d times instead of once", e.file, e.old, n)
		}
		replacement := strings.NewReplacer("$0", e.old, "ON", "(replay.seed != 0)").Replace(e.new)
		sources[path] = strings.Replace(text, e.old, replacement, 1)
	}
	return nil
}

// read returns a file's text from sources, or else from the disk.
func read(sources map[string]string, path string) (string, error) {
	if text, edited := sources[path]; edited {
		return text, nil
	}
	data, err := os.ReadFile(path)
	return string(data), err
}
