//go:build full || acceptance

package deploytest_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/builds"
	tiers "github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A version is a release of each application of values_test.go: the fields of its value beside Cents, and its option Removed.
type version struct{ fields, removed string }

var (
	original, tipping, withFees, widest = version{}, version{fields: "Tip"}, version{fields: "Fee"}, version{fields: "Tip Fee"}

	applications = map[string]map[string]applicationFunc{
		"": applicationsOf[onlyCents](), "Tip": applicationsOf[withTip](), "Fee": applicationsOf[withFee](), "Tip Fee": applicationsOf[withBoth](),
	}
	// neverIgnored has the kinds of values whose new fields older code must not drop. Their readers may ignore those of the others.
	neverIgnored = []string{"state", "event", "argument", "task", "input"}
	undeclared   = []string{"signal", "step result"}
)

func (v version) removingTip() version { return version{v.fields, "Tip"} }

// A till is the site of one application.
type till struct {
	*site
	kind string
}

// An instance is a node of a till.
type instance struct {
	till
	application
	node *troupe.Node
}

func (t till) try(v version) (instance, error) {
	n := t.node()
	k, err := applications[v.fields][t.kind](n, strings.Fields(v.removed))
	if err != nil {
		n.Kill()
	} else {
		time.Sleep(time.Minute)
	}
	return instance{t, k, n}, err
}

func (t till) deploy(v version) instance {
	t.Helper()
	in, err := t.try(v)
	if err != nil {
		t.Fatalf("the release %q is refused: %v", v, err)
	}
	return in
}

func (in instance) stop() { must(0, in.node.Leave(in.Context())) }

func (in instance) storing(a amounts) instance {
	must(0, in.put(in.Context(), "a", a))
	time.Sleep(10 * time.Second)
	return in
}

// using lets the stored work become due, and uses the value.
func (in instance) using() (amounts, error) {
	time.Sleep(2 * dueIn)
	return in.get(in.Context(), "a")
}

func (in instance) want(want amounts) {
	in.Helper()
	if got, err := in.using(); got != want || err != nil {
		in.Errorf("the value is %+v with the error %v, want %+v", got, err, want)
	}
}

func waitsOf(n *troupe.Node) (text string) {
	for _, w := range extension.Open(manage.Options{}).Waits(n) {
		text += w.Text(time.Now()) + "\n"
	}
	return text
}

func forEachKind(t *testing.T, kinds []string, test func(till)) {
	for kind := range applications[""] {
		if kinds == nil || slices.Contains(kinds, kind) {
			t.Run(kind, func(t *testing.T) { atSite(t, func(s *site) { test(till{s, kind}) }) })
		}
	}
}

var tipped = amounts{Cents: 250, Tip: 10}

func TestARenamedFieldIsNeverReadAsZero(t *testing.T) {
	forEachKind(t, nil, func(t till) {
		t.deploy(tipping).storing(tipped).stop()
		renamed, err := t.try(withFees)
		if waits := slices.Contains([]string{"argument", "task", "input", "signal", "step result"}, t.kind); !waits {
			wantText(t.T, err, "field Tip is gone", `cbor:"Tip"`, "Removed(")
		} else if got, err := must(renamed, err).using(); !errors.Is(err, errPending) {
			t.Errorf("the stored work has run with %+v and the error %v", got, err)
		} else {
			wantText(t.T, waitsOf(renamed.node)+err.Error(), "Tip", "Removed")
			renamed.stop()
		}
		t.deploy(tipping).want(tipped)
	})
}

func TestARenamedFieldIsRefusedInARollingRelease(t *testing.T) {
	forEachKind(t, nil, func(t till) {
		if slices.Contains(undeclared, t.kind) {
			return
		}
		running := t.deploy(tipping)
		for range 2 {
			_, err := t.try(withFees)
			wantText(t.T, err, "field Tip is gone")
		}
		running.storing(tipped).want(tipped)
	})
}

func TestARemovedFieldHoldsUpNothing(t *testing.T) {
	forEachKind(t, nil, func(t till) {
		t.deploy(tipping).storing(tipped).stop()
		t.deploy(original.removingTip()).stop()
		next := original // the ledger remembers the removal
		if slices.Contains(undeclared, t.kind) {
			next = withFees.removingTip()
		}
		in := t.deploy(next)
		if got, err := in.using(); got.Cents != 250 || err != nil {
			t.Errorf("the value is %+v with the error %v, want 250 cents", got, err)
		}
		if why := waitsOf(in.node); strings.Contains(why, "Removed") && slices.Contains(neverIgnored, t.kind) {
			t.Errorf("/why has: %s", why)
		}
	})
}

func TestARollbackDropsNoNewField(t *testing.T) {
	forEachKind(t, neverIgnored, func(t till) {
		t.deploy(original).stop()
		t.deploy(tipping).storing(tipped).stop()
		old := t.deploy(original)
		_, _ = old.using()
		wantText(t.T, waitsOf(old.node), "the field Tip", "this build lacks", "troupe accept")
		old.stop()
		t.deploy(tipping).want(tipped)
	})
}

func TestARollbackIgnoresNoNewFieldOfASignal(t *testing.T) {
	forEachKind(t, []string{"signal"}, func(t till) {
		t.deploy(original).stop()
		t.deploy(tipping).storing(tipped).stop()
		old := t.deploy(original)
		_, err := old.using()
		wantText(t.T, err, `the signal "quoted" has data`, "Tip", "this build lacks", "workflow.Removed")
		old.stop()
		t.deploy(tipping).want(tipped)
	})
}

func TestARollbackPassesASignalWhoseNewFieldIsNotSet(t *testing.T) {
	forEachKind(t, []string{"signal"}, func(t till) {
		t.deploy(tipping).storing(amounts{Cents: 250}).stop()
		t.deploy(original).want(amounts{Cents: 250})
	})
}

func TestARollbackReadsTheOldFieldsOfAnyOtherValue(t *testing.T) {
	forEachKind(t, []string{"result", "child's result", "step result"}, func(t till) {
		t.deploy(original).stop()
		t.deploy(tipping).storing(tipped).stop()
		t.deploy(original).want(amounts{Cents: 250})
	})
}

func TestAnOldRemovalDoesNotEraseAFeatureThatShipsAgain(t *testing.T) {
	for name, again := range map[string]version{"unchanged": tipping, "beside its removal": tipping.removingTip(), "grown": widest} {
		t.Run(name, func(t *testing.T) {
			forEachKind(t, neverIgnored, func(t till) {
				for _, v := range []version{original, tipping, original, original.removingTip()} {
					t.deploy(v).stop()
				}
				t.deploy(again).storing(tipped).stop()
				old := t.deploy(original.removingTip())
				_, _ = old.using()
				old.stop()
				t.deploy(again).want(tipped)
			})
		})
	}
}

// The entries that were stored while the field was gone lack it, although their entities have the data.
func TestAComputedFieldThatComesBackCountsAsNew(t *testing.T) {
	forEachKind(t, []string{"index value"}, func(t till) {
		t.deploy(tipping).stop()
		t.deploy(original.removingTip()).storing(tipped).stop()
		back, err := t.try(tipping.removingTip())
		if err == nil {
			back.want(tipped)
		}
		wantText(t.T, err, "field Tip is new")
		t.deploy(tipping) // a rollback is not refused
	})
}

func TestARemovalCanBeRolledBackAndDeployedAgain(t *testing.T) {
	forEachKind(t, neverIgnored, func(t till) {
		t.deploy(tipping).stop()
		t.deploy(original.removingTip()).stop()
		t.deploy(tipping).storing(tipped).stop()
		t.deploy(original.removingTip()).want(amounts{Cents: 250})
	})
}

func TestASilentStoreAdmitsNoRenamedField(t *testing.T) {
	forEachKind(t, []string{"state", "event", "result", "push", "index value"}, func(t till) {
		t.deploy(tipping).storing(tipped).stop()
		t.db.latency.Store(int64(time.Hour))
		time.AfterFunc(6*time.Second, func() { t.db.latency.Store(0) })
		_, err := t.try(withFees)
		wantText(t.T, err, "field Tip is gone")

		t.db.latency.Store(int64(time.Hour))
		began := time.Now()
		_, err = t.try(withFees)
		wantText(t.T, err, "start it again when the store answers")
		if waited := time.Since(began); waited < 30*time.Second || waited > 40*time.Second {
			t.Errorf("Join has failed after %v, want 30s", waited)
		}
	})
}

// A lateStore lets some time pass between a node's read of a ledger and its write.
type lateStore struct{ *recordStore }

func (s lateStore) Put(ctx context.Context, o driver.Ownership, key string, at store.Revision, value []byte) (store.Revision, error) {
	time.Sleep(50 * time.Millisecond)
	return s.recordStore.Put(ctx, o, key, at, value)
}

func TestOfTwoRenamesThatStartTogetherOneIsRefused(t *testing.T) {
	atSite(t, func(s *site) {
		till{s, "state"}.deploy(original).storing(amounts{Cents: 1}).stop()
		var starts sync.WaitGroup
		var refused atomic.Int64
		for _, fields := range []string{"Tip", "Tip", "Tip", "Fee", "Fee", "Fee"} {
			config := s.config().Node
			config.Store = lateStore{s.db}
			n := must(troupe.Start(s.Context(), config))
			s.Cleanup(n.Kill)
			starts.Go(func() {
				if _, err := applications[fields]["state"](n, nil); err != nil {
					wantText(s.T, err, "is gone")
					refused.Add(1)
				}
			})
		}
		starts.Wait()
		time.Sleep(time.Minute) // their builds are recorded in the background
		if refused.Load() != 3 {
			t.Errorf("%d nodes are refused, want the three of one release", refused.Load())
		}
	})
}

// replaceLedgers gives each ledger another record, or deletes it as if release 0.13.0 had written the store.
func (s *site) replaceLedgers(record []byte) { s.replaceRecords("ledger/", record) }

// forgetBuilds deletes all records, as if a release before 0.12.0 had written the store.
func (s *site) forgetBuilds() { s.replaceRecords("", nil) }

func (s *site) replaceRecords(prefix string, record []byte) {
	owner := driver.Ownership{Shard: driver.Shard{Cluster: "site", Type: "troupe.builds", ID: "builds"}, Epoch: driver.Epoch{Term: 1}}
	for _, e := range must(s.db.List(s.Context(), owner.Shard, "", 100)) {
		if !strings.HasPrefix(e.Key, prefix) {
			continue
		}
		if record == nil {
			must(s.db.Delete(s.Context(), owner, e.Key, e.Revision))
		} else {
			must(s.db.Put(s.Context(), owner, e.Key, e.Revision, record))
		}
	}
}

func TestAMissingOrDamagedLedgerIsSeededFromTheRecordedBuilds(t *testing.T) {
	for name, record := range map[string][]byte{"missing": nil, "damaged": []byte("noise")} {
		t.Run(name, func(t *testing.T) {
			forEachKind(t, neverIgnored, func(t till) {
				t.deploy(original).stop()
				t.deploy(tipping).storing(tipped).stop()
				t.deploy(original).stop()
				t.replaceLedgers(record)
				old := t.deploy(original)
				_, err := t.try(withFees)
				wantText(t.T, err, "field Tip is gone")
				_, _ = old.using()
				old.stop()
				t.deploy(tipping).want(tipped)
			})
		})
	}
}

// Release 0.13.0 let a build drop the field of an argument without Removed.
func TestWorkFromBeforeTheLedgerGoesOn(t *testing.T) {
	forEachKind(t, []string{"argument", "task", "input", "signal"}, func(t till) {
		t.deploy(tipping).storing(tipped).stop()
		t.deploy(original).stop()
		t.replaceLedgers(nil)
		t.deploy(original).want(amounts{Cents: 250})
	})
}

// Release 0.13.0 admitted a build with a renamed field of an input, and stalled each run when it woke.
func TestAnInputThatWasRenamedBeforeTheLedgerIsNotReadAsZero(t *testing.T) {
	forEachKind(t, []string{"input"}, func(t till) {
		t.deploy(tipping).storing(tipped).stop()
		t.deploy(withFees).stop()
		t.replaceLedgers(nil)
		upgraded := t.deploy(withFees)
		if got, err := upgraded.using(); !errors.Is(err, errPending) {
			t.Errorf("the run has ended with %+v and the error %v", got, err)
		}
		upgraded.stop()
		t.deploy(withFees.removingTip()).want(amounts{Cents: 250})
	})
}

func TestTheAdviceRemovesAFieldASecondTime(t *testing.T) {
	advised := regexp.MustCompile(`Removed\("([^"]+)"\)`)
	forEachKind(t, neverIgnored, func(t till) {
		var removed string
		for _, next := range []string{"", "Fee"} {
			running := t.deploy(version{"Tip", removed}).storing(tipped)
			_, refusal := t.try(version{next, removed})
			removed += " " + advised.FindStringSubmatch(refusal.Error())[1]
			in := t.deploy(version{next, removed})
			running.stop()
			in.stop()
		}
	})
}

func TestAnAcceptedRenameNeedsNoFurtherAcceptance(t *testing.T) {
	forEachKind(t, neverIgnored, func(t till) {
		running := t.deploy(tipping).storing(tipped)
		_, refusal := t.try(withFees)
		n := t.node()
		builds.Of(n).Accept(acceptCommand.FindStringSubmatch(refusal.Error())[1:])
		must(applications["Fee"][t.kind](n, nil))
		time.Sleep(time.Minute)
		running.stop()
		must(0, n.Leave(t.Context()))
		t.deploy(withFees).want(amounts{Cents: 250})
	})
}

// A deployer makes random releases, rollbacks and canaries, and knows which stored fields it has given up.
type deployer struct {
	till
	random   *rand.Rand
	admitted []version // in the order of their first starts
	running  instance
	current  version
	stored   []storedValue
	steps    []string
}

type storedValue struct {
	amounts
	by      version
	givenUp string // fields
}

func TestRandomDeploymentsLoseNoValue(t *testing.T) {
	for seed := range tiers.Size(2, 100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			forEachKind(t, neverIgnored, func(t till) {
				d := &deployer{till: t, random: rand.New(rand.NewPCG(uint64(seed), 0))}
				d.running = d.start(original)
				for range 10 {
					d.step()
				}
				d.running.stop()
				d.verify(d.start(widest))
			})
		})
	}
}

func (d *deployer) step() {
	next := version{fields: []string{"", "Tip", "Fee", "Tip Fee"}[d.random.IntN(4)]}
	var in instance
	switch d.random.IntN(3) {
	case 0: // a rollback
		next = d.admitted[d.random.IntN(len(d.admitted))]
		in = d.start(next)
	case 1: // a release that follows the guide
		for _, field := range []string{"Tip", "Fee"} {
			if !strings.Contains(next.fields, field) && slices.ContainsFunc(d.admitted, func(v version) bool { return strings.Contains(v.fields, field) }) {
				next.removed += field + " "
			}
		}
		in = d.start(next)
	default: // a careless one
		var err error
		if in, err = d.try(next); err != nil {
			wantText(d.T, err, "is gone")
			return
		}
		d.note(next)
	}
	d.use(in, next)
	if isCanary := d.random.IntN(3) == 0; isCanary {
		d.steps = append(d.steps, "canary ends")
		in.stop()
	} else {
		d.running.stop()
		d.running, d.current = in, next
	}
	d.use(d.running, d.current)
}

func (d *deployer) start(v version) instance {
	in, err := d.try(v)
	if err != nil {
		d.Fatalf("after %q, the release %q is refused: %v", d.steps, v, err)
	}
	d.note(v)
	return in
}

func (d *deployer) note(v version) {
	d.steps = append(d.steps, fmt.Sprintf("%+v", v))
	if !slices.Contains(d.admitted, v) {
		d.admitted = append(d.admitted, v)
	}
	d.giveUp(v)
}

// giveUp applies the removals of a running release to the values of the releases before it.
func (d *deployer) giveUp(v version) {
	for i, s := range d.stored {
		if slices.Index(d.admitted, s.by) < slices.Index(d.admitted, v) {
			d.stored[i].givenUp += v.removed
		}
	}
}

// use stores a value if only one release runs, because only then is it known which one has handled the call. It then
// changes all earlier values, as far as the release allows that.
func (d *deployer) use(in instance, v version) {
	if in.node == d.running.node {
		time.Sleep(time.Minute)
		a := amounts{Cents: 1 + d.random.IntN(99)}
		if strings.Contains(v.fields, "Tip") {
			a.Tip = 1 + d.random.IntN(99)
		}
		if strings.Contains(v.fields, "Fee") {
			a.Fee = 1 + d.random.IntN(99)
		}
		must(0, in.put(d.Context(), fmt.Sprint(len(d.stored)), a))
		d.stored = append(d.stored, storedValue{amounts: a, by: v})
	}
	time.Sleep(2 * time.Minute)
	for i := range d.stored {
		_, _ = in.get(d.Context(), fmt.Sprint(i))
	}
}

func (d *deployer) verify(in instance) {
	time.Sleep(4 * dueIn)
	for i, s := range d.stored {
		got, err := in.get(d.Context(), fmt.Sprint(i))
		want := s.amounts
		if got.Tip == 0 && strings.Contains(s.givenUp, "Tip") {
			want.Tip = 0
		}
		if got.Fee == 0 && strings.Contains(s.givenUp, "Fee") {
			want.Fee = 0
		}
		if got != want || err != nil {
			d.Errorf("after %q, value %d of %q is %+v with the error %v, want %+v", d.steps, i, s.by, got, err, want)
		}
	}
}
