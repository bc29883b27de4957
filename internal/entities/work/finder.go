package work

import (
	"context"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/pace"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/internal/storage/markertime"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	scanEvery   = 10 * time.Second       // without a request
	scanPause   = 100 * time.Millisecond // at least, after a scan
	scanRest    = 100                    // times its duration, which grows while a database keeps deleted markers for a backup
	fewMarkers  = 16
	maxUnplaced = 1 << 14 // more are read again
	maxScanRest = 40 * time.Second
	rescanEvery = time.Hour // of the markers whose work waits or runs here, or belongs to another node
)

// A finder reads a type's markers and reports those of the entities on this node.
type finder struct {
	Config
	db        driver.Inbox
	found     func(id string) (more bool)
	members   func() []int64       // the UIDs of the live ones
	scanning  func()               // is called before each scan
	every     time.Duration        // without a request
	requested chan struct{}        // of capacity 1
	rerouted  chan struct{}        // requests only a call of scanning; it may be nil
	isKnown   func(id string) bool // reports whether the node already has the work; it may be nil
	claimants *syncmap.Map         // the UIDs of the members that may run this node's work; nil means all

	markers  jobs.Scan
	unplaced []string  // the marked entities that had no live owner at the last scan
	listed   time.Time // when that scan began, or zero if the next must read the markers
	visited  int       // markers since then
	rewinds  uint64    // of the database, at the last scan
}

// FindMarkers passes the marked entities of this node to found, until the node ends: after each value of requested,
// after the loss of a member, and otherwise at an interval. c needs only Node, Type and Locate.
func FindMarkers(n *troupe.Node, c Config, every time.Duration, requested chan struct{}, found func(id string)) {
	f := &finder{
		Config: c, db: n.Store(), every: every, requested: requested, scanning: func() {},
		members: func() []int64 { return live(n.View()) },
		found: func(id string) bool {
			found(id)
			return true
		},
	}
	f.followMembers(n)
	go f.run(wake.Context(n.Done()))
}

// followMembers requests a scan when a member crashes, because its shards may need a new home. A
// member that exits has handed off its shards, so it matters only if it has run this node's work.
func (f *finder) followMembers(n *troupe.Node) {
	var last []troupe.ID
	n.Subscribe(func(v *troupe.View) {
		for _, id := range last {
			if member.Lives(v, id) {
				continue
			}
			hadWork := f.claimants == nil
			if !hadWork {
				_, hadWork = f.claimants.LoadAndDelete(id.UID)
			}
			if end, _ := v.End(id); hadWork || end != member.Exited {
				wake.Signal(f.requested)
			}
		}
		last = member.SelectIDs(v.Members, func(m troupe.Member) bool { return m.Status != troupe.Down })
	})
}

func (f *finder) run(ctx context.Context) {
	if callonly.Is(f.Node) {
		return
	}
	for incomplete := 0; ; {
		began, next := time.Now(), f.every
		f.scanning()
		if f.scan(ctx) {
			incomplete = 0
		} else {
			next, incomplete = timing.Backoff(incomplete, scanPause, 16*scanPause), incomplete+1
		}
		took, wait := time.Since(began), next
		if incomplete == 0 {
			wait = max(next, min(scanRest*took, maxScanRest))
		}
		if !pace.Sleep(f.Node, min(max(scanPause, 4*took), scanEvery), ctx.Done()) {
			return
		}
		if !f.await(ctx, time.After(wait)) && next == f.every {
			f.await(ctx, observe.Of(f.Node).Chores.Turn(f.Node))
		}
		if ctx.Err() != nil {
			return
		}
	}
}

// await waits for a time, and reports whether a request or the end of ctx came first.
func (f *finder) await(ctx context.Context, due <-chan time.Time) (early bool) {
	for {
		select {
		case <-due:
			return false
		case <-f.rerouted:
			wake.Sleep(ctx, scanPause) // a handoff moves many shards
			f.scanning()
			continue
		case <-f.requested:
			f.awaitFurtherRequests(ctx)
			f.forget()
		case <-ctx.Done():
		}
		return true
	}
}

// awaitFurtherRequests lets one scan serve all the shards of a handoff, unless scans are cheap.
func (f *finder) awaitFurtherRequests(ctx context.Context) {
	if f.visited <= fewMarkers {
		return
	}
	wake.Sleep(ctx, scanPause)
	select {
	case <-f.requested:
	default:
	}
}

// forget makes the next scan read all markers.
func (f *finder) forget() {
	f.markers.Forget()
	f.listed = time.Time{}
}

// scan reports false if the store failed or an entity had no live owner. The inbox's own scan reports a
// store outage. While entities only wait for their owners, it does not read their markers again.
func (f *finder) scan(ctx context.Context) (complete bool) {
	if rewinds := observe.Of(f.Node).Rewinds(); rewinds != f.rewinds {
		f.rewinds = rewinds
		f.forget()
	}
	due, members := markertime.Of(f.Type, markertime.InProgress).UnixMicro(), f.members()
	unplaced := f.unplaced
	f.unplaced = nil
	if 0 < len(unplaced) && len(unplaced) < maxUnplaced && time.Since(f.listed) < f.every {
		for _, id := range unplaced {
			f.visit(id, members)
		}
		return len(f.unplaced) == 0
	}
	f.listed, f.visited = time.Now(), 0
	err := f.markers.List(jobs.Job{Name: "unfinished_work"}.Begin(ctx, f.Node), jobs.Listing{
		After: driver.Position{Due: due}, MaxAge: rescanEvery,
		Page: func(ctx context.Context, after driver.Position, limit int) ([]driver.Message, error) {
			return f.db.Pending(ctx, f.Node.Name(), after, due, limit)
		},
		IsDormant: func(m driver.Message) bool { return m.Type != f.Type || f.isDormant(m.Entity, members) },
		Visit:     func(m driver.Message) (more bool) { return m.Type != f.Type || f.visit(m.Entity, members) },
	})
	if err != nil {
		f.listed = time.Time{}
	}
	return len(f.unplaced) == 0 && err == nil
}

// visit passes a marked entity to found, if it is on this node.
func (f *finder) visit(id string, members []int64) (more bool) {
	f.visited++
	switch owner, err := f.Locate(id); {
	case err != nil:
	case owner == f.Node.ID():
		return f.found(id) // if the runner is full, it requests a scan once it has room
	case !slices.Contains(members, owner.UID) && len(f.unplaced) < maxUnplaced:
		// The region may not have heard of a removal yet, and has then not asked for a new home.
		f.unplaced = append(f.unplaced, id)
	}
	return true
}

// isDormant reports whether an entity's marker gives this node nothing to do.
func (f *finder) isDormant(id string, members []int64) bool {
	if f.isKnown == nil {
		return false
	}
	owner, _ := f.Locate(id)
	if owner == f.Node.ID() {
		return f.isKnown(id)
	}
	return slices.Contains(members, owner.UID)
}
