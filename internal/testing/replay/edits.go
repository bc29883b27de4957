package replay

import (
	_ "embed"
	"fmt"
	"io/fs"
	"strings"
)

// addedSource is the file that the runtime gains.
//
//go:embed runtime.go.txt
var addedSource string

// An edit replaces a text that occurs once in a file of Go's source. In the new text, $0 is the old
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
	// them. A pointer is hashed by its first use, and no garbage is collected below 2 GiB.
	{"runtime/malloc.go", "randomizeHeapBase = goexperiment", "randomizeHeapBase = false && goexperiment"},
	{"runtime/alg.go", "cpu.X86.HasAES &&", "!ON && $0"},
	{"runtime/hash64.go", "uintptr(readUnaligned64(p))", "uintptr(replayWord(readUnaligned64(p)))"},
	{"runtime/mgc.go", "trigger, _ := gcController.trigger()\n\t\treturn", "if ON { return gcController.heapLive.Load() >= 2*gcController.heapMarked+2<<30 }; $0"},
	{"runtime/mgcscavenge.go", "func (s *scavengerState) wake() {", "$0 if ON { return }"},

	// The seed also decides which goroutine runs next.
	{"runtime/proc.go", "if randomizeScheduler && next &&", "if (randomizeScheduler || ON && gp.bubble != nil) && next &&"},
	{"sync/mutex.go", "func (m *Mutex) Lock() {", "func replayYield(); $0 replayYield()"},

	// Each bubble ends by printing a hash of the goroutine switches.
	{"runtime/proc.go", "func execute(gp *g, inheritTime bool) {", "$0 replayNote(gp)"},
	{"runtime/synctest.go", "\tif total != 1 {", "replayPrint(); $0"},
}

// applyEdits returns the changed and added files of Go's source, by their paths within it.
func applyEdits(source fs.FS) (map[string]string, error) {
	files := map[string]string{"runtime/replay.go": addedSource}
	for _, e := range edits {
		if files[e.file] == "" {
			text, err := fs.ReadFile(source, e.file)
			if err != nil {
				return nil, err
			}
			files[e.file] = string(text)
		}
		if n := strings.Count(files[e.file], e.old); n != 1 {
			return nil, fmt.Errorf("%s has %q %d times instead of once", e.file, e.old, n)
		}
		text := strings.NewReplacer("$0", e.old, "ON", "(replay.seed != 0)").Replace(e.new)
		files[e.file] = strings.Replace(files[e.file], e.old, text, 1)
	}
	return files, nil
}
