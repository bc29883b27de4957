// Package verdicttest tests the verdict log on a real store, with real nodes and in real time.
package verdicttest

import (
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/cluster/verdict"
	"github.com/troupe-go/troupe/store"
)

// A Setup says how the nodes use their store.
type Setup string

// The setups. All but OnlyLeases need leases that are a [store.Store], and have stored entities.
const (
	Coordinator Setup = "coordinator"
	Ring        Setup = "ring"
	Relay       Setup = "relay"  // like Coordinator, with links through the database
	OnlyLeases  Setup = "leases" // Config.Leases without a store, and in-memory entities
)

// Run tests each setup in two clusters, which meet a partition and a kill in opposite orders. Each
// node calls open for its own connection to the same store.
//
// The clusters mostly wait for timeouts, so all run at once, whatever the flag -parallel says.
func Run(t *testing.T, open func(*testing.T) store.Leases, setups ...Setup) {
	t.Run("slots", func(t *testing.T) { testSlots(t, open(t), open(t)) })
	var running sync.WaitGroup
	for _, setup := range setups {
		for name, failures := range map[string]func(*cluster) int{
			"partition first": (*cluster).partitionThenKill,
			"kill first":      (*cluster).killThenPartition,
		} {
			running.Go(func() {
				t.Run(string(setup)+"/"+name, func(t *testing.T) { testFailures(t, open, setup, failures) })
			})
		}
	}
	running.Wait()
}

// testSlots checks that a free slot has token 0, and that the largest entry is written once and read back whole.
func testSlots(t *testing.T, writer, reader store.Leases) {
	const name = "slots/verdicts/00000000000000ab/1"
	if h, err := reader.Holder(t.Context(), name); err != nil || h != (store.LeaseState{}) {
		t.Fatalf("Holder of a free slot = %+v, %v; want no owner and token 0", h, err)
	}
	var text strings.Builder
	for text.Len() < 33<<10 { // An entry has 32 KiB of members, and a time.
		text.WriteString(rand.Text()) // Compression would hide a limit.
	}
	entry := text.String()
	if h, err := writer.Acquire(t.Context(), name, entry, verdict.Kept); err != nil || h.Owner != entry || h.Token != 1 {
		t.Fatalf("Acquire has returned %d of %d bytes, token %d and %.300v", len(h.Owner), len(entry), h.Token, err)
	}
	if _, err := reader.Acquire(t.Context(), name, entry[:len(entry)-1]+"!", verdict.Kept); !errors.Is(err, store.ErrHeld) {
		t.Errorf("Acquire with an entry that differs in its last byte = %.300v, want ErrHeld", err)
	}
	if h, err := reader.Holder(t.Context(), name); err != nil || h.Owner != entry || h.Token != 1 {
		t.Errorf("Holder has returned %d of %d bytes, token %d and %.300v", len(h.Owner), len(entry), h.Token, err)
	}
}

// testFailures reduces a cluster of three nodes to one, and lets it grow back.
func testFailures(t *testing.T, open func(*testing.T) store.Leases, setup Setup, failures func(*cluster) (survivor int)) {
	c := startCluster(t, open, setup)
	defer c.Close() // before the nodes' stores are closed
	c.expectServing(0, 1, 2)
	failed := c.ids(0, 1, 2)
	time.Sleep(2 * time.Second) // A witness can evict a node only after two of its pings, which are 500 ms apart.

	survivor := failures(c)
	c.expectServing(survivor)
	delete(failed, c.Node(survivor).ID())
	c.expectLogNames(failed)
	c.await("node 0 is evicted", func() bool { return slices.Contains(c.Node(survivor).View().Evicted, c.Node(0).ID()) })

	// The successor starts while its predecessor is still a member.
	replaced, newcomer := (survivor+1)%nodes, (survivor+2)%nodes
	c.restart(replaced)
	failed[c.Node(replaced).ID()] = true
	c.Kill(replaced)
	c.restart(replaced)
	c.expectServing(survivor, replaced)

	position, _ := c.readLog()
	c.await("both members have read the whole log", func() bool {
		return c.reads[survivor].highest() > position && c.reads[replaced].highest() > position
	})
	c.restart(newcomer)
	c.expectServing(0, 1, 2)
	c.await("the new node has read the log", func() bool { return c.reads[newcomer].highest() > 0 })
	if first := c.reads[newcomer].first(); first <= position {
		t.Errorf("the new node has begun with slot %d, although its admitter had read slot %d", first, position)
	}
	c.expectLogNames(failed)
}

// partitionThenKill isolates the oldest node, and kills the next as soon as the log names the first.
func (c *cluster) partitionThenKill() (survivor int) {
	c.isolate(0)
	c.awaitVerdict(0)
	c.Kill(1)
	c.expectDowned(0)
	return 2
}

// killThenPartition kills the oldest node, and separates the others as soon as the log names it.
// Each of them then wants the other removed, and either may win.
func (c *cluster) killThenPartition() (survivor int) {
	c.Kill(0)
	c.awaitVerdict(0)
	c.isolate(1)
	c.await("one side has stopped", func() bool { return !c.Running(1) || !c.Running(2) })
	survivor, loser := 1, 2
	if c.Running(2) {
		survivor, loser = 2, 1
	}
	c.expectDowned(loser)
	return survivor
}
