package sim

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var mutantsFlag = flag.Bool("mutants", false, "plant faults in the cores one by one, and see that storms find each")

// A planted fault is a change to the source of a core.
type planted struct {
	name     string
	file     string // from the root of the module
	old, new string // old is there exactly once
}

var plants = []planted{
	{
		"agreement does not need all eyes", "internal/cluster/gossip/perspective.go",
		"if (mustSee && !hasSeen || mustReach && unreachable.has(m.ID)) &&", "if (mustSee && !hasSeen && m.ID == p.Self || mustReach && unreachable.has(m.ID)) &&",
	},
	{
		"changes are not counted", "internal/cluster/gossip/state.go",
		"	c.Version = s.Version.Increment(id)\n", "",
	},
	{
		"merged clocks take the lesser count", "internal/cluster/gossip/clock.go",
		"if l == nil || r != nil && r.N > l.N {", "if l == nil || r != nil && r.N < l.N {",
	},
	{
		"who has seen a version counts for the next", "internal/cluster/gossip/state.go",
		"	c.Version = s.Version.Increment(id)\n	c.Seen = seen\n", "	c.Version = s.Version.Increment(id)\n	c.Seen = ids(s.Seen).with(id)\n",
	},
	{
		"a predecessor joins late", "internal/cluster/gossip/admission.go",
		"case present.Replaces(join.Node) && present.Status != member.Down:", "case present.Replaces(join.Node) && present.Status == member.Exiting:",
	},
	{
		"indirectly connected members stay", "internal/cluster/downing/decide.go",
		"return union(intersect(downable, s.doubtful), rest), fellBack", "return rest, fellBack",
	},
	{
		"merges forget tombstones", "internal/cluster/gossip/merge.go",
		"Tombstones: mergeTombstones(s.Tombstones, o.Tombstones)", "Tombstones: s.Tombstones",
	},
	{
		"merges let statuses go back", "internal/cluster/gossip/merge.go",
		"if is != nil && was != nil && life[was.Status] > life[is.Status] {", "if is != nil && was != nil && life[was.Status] < life[is.Status] {",
	},
	{
		"older observations win", "internal/cluster/gossip/table.go",
		"r.version >= l.version", "r.version < l.version",
	},
	{
		"a successor joins beside its predecessor", "internal/cluster/gossip/admission.go",
		"s = s.remove(present.ID, now.UnixMilli(), d.endOfReplaced(s, present.ID))", "_ = present",
	},
	{
		"nobody is ever suspected", "internal/cluster/phi/detector.go",
		"return !isOverLimit && d.Phi(now) < d.settings.Threshold", "return isOverLimit || true",
	},
	{
		"a tie leaves both sides", "internal/cluster/downing/majority.go",
		"case here > there:", "case here >= there:",
	},
	{
		"resolvers do not wait until it is stable", "internal/cluster/downing/resolver.go",
		"case !r.responsible() || now.Before(r.stableAt()):", "case !r.responsible():",
	},
}

// rules remove one safety rule each from the verdict log and the fence.
var rules = []planted{
	{
		"a lease that is denied is used", "internal/cluster/downing/resolver.go",
		"return r.carryOut(now, d.Denied())", "return r.carryOut(now, d.granted())",
	},
	{
		"a writer skips a taken slot", "internal/cluster/verdict/log.go",
		"\tcase a.State == Expired:\n\t\tl.expired",
		"\tcase a.Entry != nil && !a.Held.equal(*a.Entry):\n\t\tl.moveTo(l.slot + 1)\n\tcase a.State == Expired:\n\t\tl.expired",
	},
	{
		"a named member goes on", "internal/cluster/membership/removals.go",
		"case r.log.Names(r.self):",
		"case false:",
	},
	{
		"the resolver downs without a verdict", "internal/cluster/membership/removals.go",
		"case established && isLogged:",
		"case established:",
	},
	{
		"the log never catches up with gossip", "internal/cluster/membership/removals.go",
		"if !r.log.CurrentAt().Before(d.at) {",
		"if false {",
	},
	{
		"a successor does not wait for the verdict", "internal/cluster/membership/membership.go",
		"replaces && !r.names(old) {",
		"replaces && false {",
	},
	{
		"any member replaces an incarnation", "internal/cluster/gossip/standing.go",
		"\tcase s.established:\n",
		"\tcase true:\n",
	},
	{
		"any member applies a verdict", "internal/cluster/membership/membership.go",
		"\tif established {\n",
		"\tif true {\n",
	},
	{
		"a member replaces one of another data center", "internal/cluster/gossip/standing.go",
		"case old.DataCenter != p.DataCenter:",
		"case false:",
	},
	{
		"a member downs one of another data center", "internal/cluster/membership/removals.go",
		"	for _, id := range v.Unreachable {\n		if member.Lives(v, id)",
		"	for _, id := range r.log.Named() {\n		if member.Lives(v, id)",
	},
	{
		"a member is established once it is Up", "internal/cluster/gossip/standing.go",
		"settled(m.Status) && !s.knowUp.has(m.ID)",
		"false",
	},
	{
		"a witness acknowledges a named member", "internal/cluster/failover/failover.go",
		"\tif c.named.Has(from) || p.Cluster != c.view.Cluster {\n\t\treturn nil\n",
		"\tif c.named.Has(from) {\n\t\treturn []Packet{{from, Message{Ack: p.Seq}}}\n\t}\n\tif p.Cluster != c.view.Cluster {\n\t\treturn nil\n",
	},
	{
		"a witness fences while its acknowledgement lasts", "internal/cluster/failover/subjects.go",
		"if now.Before(due) {",
		"if now.Before(due) && op == Check {",
	},
	{
		"a witness evicts without the lease", "internal/cluster/failover/failover.go",
		"if a.Result == Granted && s.state == named {",
		"if s.state == named {",
	},
	{
		"a witness fences before the verdict", "internal/cluster/failover/subjects.go",
		"\t\top = Check\n",
		"\t\top = Fence\n",
	},
	{
		"a node forgets a witness that is Down", "internal/cluster/failover/witnesses.go",
		"return isSpare || permitted",
		"return isSpare || !member.Lives(v, w.id) || permitted",
	},
	{
		"a witness resigns from a named member", "internal/cluster/failover/subjects.go",
		"\t\tif s.state < named {\n\t\t\treleased",
		"\t\tif true {\n\t\t\treleased",
	},
	{
		"an unanswered write stays open", "internal/cluster/verdict/log.go",
		"if len(down) == 0 && !l.open {",
		"if len(down) == 0 {",
	},
	{
		"no slot is read again", "internal/cluster/verdict/log.go",
		"l.recent.compare(a); changed {",
		"l.recent.compare(a); changed && false {",
	},
	{
		"the margin is only the wait for stability", "internal/cluster/downing/settings.go",
		"return s.detection() + s.stopWithin(members)",
		"return s.stableAfter(members)",
	},
	{
		"a node resumes without reading the log", "internal/cluster/membership/confirm.go",
		"r != nil && r.log.CurrentAt().Before(since) &&",
		"r != nil && false &&",
	},
}

// A planted fault says where it is to be planted; the source must not have
// moved on.
func TestPlantsApply(t *testing.T) {
	for _, p := range slices.Concat(plants, rules) {
		if _, err := p.plant(root); err != nil {
			t.Error(err)
		}
	}
}

// root is that of the module, from here.
const root = "../../.."

// plant gives the changed file.
func (p planted) plant(root string) (string, error) {
	source, err := os.ReadFile(filepath.Join(root, p.file))
	if err != nil {
		return "", err
	}
	if n := strings.Count(string(source), p.old); n != 1 {
		return "", fmt.Errorf("%s: %s has %d times, want once: %q", p.name, p.file, n, p.old)
	}
	return strings.Replace(string(source), p.old, p.new, 1), nil
}

// With -mutants, the storms must find each planted fault within 2,000 seeds. The go command lays the
// faulty files over the true ones, so that nothing of this is in the cores.
func TestStormsFindPlants(t *testing.T) {
	if !*mutantsFlag {
		t.Log("not asked for: use -mutants")
		return
	}
	findAll(t, plants, "TestStorm")
	findAll(t, rules, "TestStormOf(Splits|Promotions)")
}

func findAll(t *testing.T, all []planted, test string) {
	t.Helper()
	for _, p := range all {
		t.Run(strings.ReplaceAll(p.name, " ", "-"), func(t *testing.T) {
			out, err := p.storm(t, test)
			if err == nil {
				t.Fatalf("%s: %s survived all seeds:\n%s", p.file, p.name, out)
			}
			found, _, _ := strings.Cut(out[strings.Index(out, "seed "):], "\n")
			t.Logf("found: %.200s", found)
		})
	}
}

// storm runs storms over a faulty core; nil means that they did not find it.
func (p planted) storm(t *testing.T, test string) (string, error) {
	t.Helper()
	top, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	text, err := p.plant(top)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	faulty, overlay, binary := filepath.Join(dir, "faulty.go"), filepath.Join(dir, "overlay.json"), filepath.Join(dir, "sim.test")
	lay, err := json.Marshal(map[string]any{"Replace": map[string]string{filepath.Join(top, p.file): faulty}})
	if err != nil {
		t.Fatal(err)
	}
	for file, data := range map[string][]byte{faulty: []byte(text), overlay: lay} {
		if err := os.WriteFile(file, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-tags=full", "-overlay", overlay, "-o", binary, "./internal/testing/sim")
	build.Dir = top
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%s does not build: %v\n%s", p.name, err, out)
	}
	run := exec.CommandContext(t.Context(), binary, "-test.run", "^"+test+"$", "-test.failfast", "-test.timeout", (10 * time.Minute).String(), "-seeds", "2000", "-whole")
	run.Dir = filepath.Join(top, "internal", "testing", "sim")
	out, err := run.CombinedOutput()
	if err != nil && !strings.Contains(string(out), "seed ") {
		t.Fatalf("%s: %v\n%s", p.name, err, out)
	}
	return string(out), err
}
