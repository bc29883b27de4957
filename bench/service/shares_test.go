//go:build full || acceptance

package service

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/tier"
)

const placedEntities = 2000

func atMost(t *testing.T, what string, got, limit float64) {
	t.Helper()
	t.Logf("%s: %.1f", what, got)
	if got > limit {
		t.Errorf("%s: want at most %v", what, limit)
	}
}

// withEachAuthority gives f a cluster of a version, with all shards placed.
func withEachAuthority(t *testing.T, nodes int, version string, f func(t *testing.T, w *cluster)) {
	for name, ring := range map[string]bool{"coordinator": false, "ring": true} {
		t.Run(name, func(t *testing.T) {
			run(t, shape{types: 1, shards: tier.Size(120, 300), ring: ring}, func(t *testing.T, w *cluster) {
				w.start(1, version, 0)
				w.start(nodes-1, version, time.Second)
				time.Sleep(10 * time.Second)
				w.touch(placedEntities, w.view)
				f(t, w)
			})
		})
	}
}

func TestACanaryDoesNotInheritALostZone(t *testing.T) {
	nodes := tier.Size(12, 30)
	withEachAuthority(t, nodes-1, "1", func(t *testing.T, w *cluster) {
		w.start(1, "2", 0)
		time.Sleep(5 * time.Second)
		w.kill(w.serving()[1 : 1+nodes/3]...)
		time.Sleep(20 * time.Second)
		w.touch(placedEntities, w.view)
		atMost(t, "shares of the fullest node", w.skew(), 1.7)
	})
}

// Older code would hold the runs of a newer version, and erase new fields.
func TestShardsOfNewerCodeStayWithNewerCode(t *testing.T) {
	withEachAuthority(t, 6, "1", func(t *testing.T, w *cluster) {
		for range 2 {
			w.start(1, "2", 0)
			w.leave(w.serving()[3])
		}
		time.Sleep(5 * time.Second)
		lost, survivor := w.serving()[4], w.serving()[5].entities[0].Region()
		upgraded := append(lost.entities[0].Region().Hosted(), survivor.Hosted()...)
		w.kill(lost)
		time.Sleep(20 * time.Second)
		w.touch(placedEntities, w.view)
		if got := len(survivor.Hosted()); got != len(upgraded) || got < w.shards/3 {
			t.Errorf("the last new node has %d shards, want the %d that new nodes had", got, len(upgraded))
		}
		if c := w.during(sleep(30 * time.Second)); c["shards started"] > 0 {
			t.Errorf("%d shards have moved afterwards", c["shards started"])
		}
	})
}

func TestARollbackDoesNotPileUpShards(t *testing.T) {
	withEachAuthority(t, tier.Size(6, 10), "2", func(t *testing.T, w *cluster) {
		o := w.offer(20, placedEntities, w.command, func() {
			atMost(t, "shares of the fullest node", w.worstSkew(func() { w.roll("1", 1) }), 2)
		})
		must(t, o.failure)
	})
}

func TestAGrossExcessMovesAtOnce(t *testing.T) {
	for version, shares := range map[string]float64{"1": 1.5, "2": 2} {
		run(t, shape{types: 1, shards: 120}, func(t *testing.T, w *cluster) {
			w.start(1, "1", 0)
			w.touch(placedEntities, w.view)
			o := w.offer(20, placedEntities, w.command, func() {
				w.start(tier.Size(9, 19), version, 15*time.Second)
				time.Sleep(12 * time.Second)
			})
			must(t, o.failure)
			atMost(t, "shares of the fullest node", w.skew(), shares)
		})
	}
}

// Old nodes may leave faster than new ones become ready, and one of them may crash or restart during the upgrade.
func TestAnUpgradeReturnsNoShardToOlderCode(t *testing.T) {
	for name, proceed := range map[string]func(w *cluster){
		"an old node crashes":                  func(w *cluster) { w.kill(w.serving()[1]) },
		"the coordinator and a new node crash": func(w *cluster) { w.kill(w.serving()[0], w.serving()[6]) },
		"an old node restarts and a new one crashes": func(w *cluster) {
			w.start(1, "1", 0)
			time.Sleep(5 * time.Second)
			w.kill(w.serving()[6])
		},
	} {
		t.Run(name, func(t *testing.T) {
			withEachAuthority(t, 10, "1", func(t *testing.T, w *cluster) {
				w.start(2, "2", 0)
				newer := slices.Clone(w.serving()[10:])
				for range 4 {
					time.Sleep(5 * time.Second)
					w.leave(w.serving()[1])
				}
				wantKeptBy(t, w, newer, func() { proceed(w) })
			})
		})
	}
}

// The preference for the newest version yields after the loss of a zone, and must hold again at the next change.
func TestNewerCodeKeepsItsShardsAfterALostZone(t *testing.T) {
	for name, proceed := range map[string]func(w *cluster, newer *node){
		"a new node crashes": func(w *cluster, newer *node) { w.kill(newer) },
		"a new node leaves":  func(w *cluster, newer *node) { w.leave(newer) },
		"the zone returns":   func(w *cluster, _ *node) { w.start(5, "1", 0) },
	} {
		t.Run(name, func(t *testing.T) {
			withEachAuthority(t, 10, "1", func(t *testing.T, w *cluster) {
				w.start(2, "2", 0)
				newer := slices.Clone(w.serving()[10:])
				time.Sleep(5 * time.Second)
				w.kill(w.serving()[1:6]...)
				time.Sleep(20 * time.Second)
				wantKeptBy(t, w, newer, func() { proceed(w, newer[0]) })
			})
		})
	}
}

// wantKeptBy checks that the shards of the newer nodes are still on such nodes after a change.
func wantKeptBy(t *testing.T, w *cluster, newer []*node, change func()) {
	t.Helper()
	onNewerCode := func() (shards []string) {
		w.touch(placedEntities, w.view)
		for _, n := range w.serving() {
			for _, s := range n.entities[0].Region().Hosted() {
				if slices.Contains(newer, n) {
					shards = append(shards, s.Shard)
				}
			}
		}
		return shards
	}
	upgraded := onNewerCode()
	change()
	time.Sleep(20 * time.Second)
	kept := onNewerCode()
	t.Logf("version 2 had %d shards, and has %d", len(upgraded), len(kept))
	returned := slices.DeleteFunc(slices.Clone(upgraded), func(s string) bool { return slices.Contains(kept, s) })
	if len(returned) > 0 || len(upgraded) == 0 {
		t.Errorf("%d of the %d shards that version 2 has hosted are on version 1 again", len(returned), len(upgraded))
	}
}

// Six of eight nodes are upgraded and then put back one by one, with or without a spare node.
func TestUndoingAHalfFinishedUpgradeDoesNotPileUpShards(t *testing.T) {
	for name, replace := range map[string]func(w *cluster, n *node, version string){
		"start first": func(w *cluster, n *node, version string) { w.start(1, version, 0); w.leave(n) },
		"leave first": func(w *cluster, n *node, version string) { w.leave(n); w.start(1, version, 0) },
	} {
		for _, ring := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/ring=", ring), func(t *testing.T) {
				run(t, shape{types: 1, shards: 60, ring: ring}, func(t *testing.T, w *cluster) {
					w.start(1, "1", 0)
					w.start(7, "1", time.Second)
					time.Sleep(10 * time.Second)
					w.touch(placedEntities, w.view)
					worst := 0.0
					o := w.offer(20, placedEntities, w.command, func() {
						for _, version := range []string{"2", "1"} {
							for _, n := range w.serving()[2:] {
								replace(w, n, version)
								time.Sleep(3 * time.Second)
								worst = max(worst, w.skew())
							}
						}
					})
					must(t, o.failure)
					atMost(t, "shares of the fullest node", worst, 2)
				})
			})
		}
	}
}
