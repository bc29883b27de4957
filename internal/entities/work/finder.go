package work

import (
	"context"
	"hash/crc32"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/pace"
	"github.com/troupe-go/troupe/store"
)

// Never is the due time of a reminder that only stores a fact, and is not delivered.
var Never = time.Date(9000, 1, 1, 0, 0, 0, 0, time.UTC)

// Marker returns the due time of the reminders that mark an entity type's work in progress. Types
// have different times, so that one index range has a type's markers, oldest first. It is stored.
func Marker(typ string) time.Time {
	return Never.Add(time.Duration(1+int64(crc32.ChecksumIEEE([]byte(typ)))) * time.Microsecond)
}

const (
	scanEvery   = 10 * time.Second       // without a request
	scanPause   = 100 * time.Millisecond // at least, after a scan
	scanPage    = 5000
	scanTimeout = 10 * time.Second
)

// A finder reads a type's markers and reports those of the entities on this node.
type finder struct {
	Config
	db        store.Inbox
	found     func(id string) (more bool)
	members   func() []int64 // the UIDs of the live ones
	scanning  func()         // is called before each scan
	every     time.Duration  // without a request
	requested chan struct{}  // of capacity 1
}

// FindMarkers passes the marked entities of this node to found, until the node ends: after each value of requested,
// after each change of the members, and otherwise at an interval. c needs only Node, Type and Locate.
func FindMarkers(n *troupe.Node, c Config, every time.Duration, requested chan struct{}, found func(id string)) {
	f := &finder{
		Config: c, db: n.Store().(store.Inbox), every: every, requested: requested, scanning: func() {},
		members: func() []int64 { return live(n.View()) },
		found: func(id string) bool {
			found(id)
			return true
		},
	}
	f.followMembers(n)
	ctx, cancel := context.WithCancel(context.Background())
	go f.run(ctx)
	go func() {
		<-n.Done()
		cancel()
	}()
}

// followMembers requests a scan whenever the live members change.
func (f *finder) followMembers(n *troupe.Node) {
	var last []int64
	n.Subscribe(func(v *troupe.View) {
		if now := live(v); !slices.Equal(now, last) {
			last = now
			f.request()
		}
	})
}

func (f *finder) request() {
	select {
	case f.requested <- struct{}{}:
	default:
	}
}

func (f *finder) run(ctx context.Context) {
	for incomplete := 0; ; {
		began, next := time.Now(), f.every
		f.scanning()
		if f.scan(ctx) {
			incomplete = 0
		} else {
			next, incomplete = scanPause<<min(incomplete, 4), incomplete+1
		}
		if !pace.Sleep(f.Node, min(max(scanPause, 4*time.Since(began)), scanEvery), ctx.Done()) {
			return
		}
		if !f.await(ctx, time.After(next)) && next == f.every {
			f.await(ctx, observe.Of(f.Node).Chores.Turn(f.Node))
		}
		if ctx.Err() != nil {
			return
		}
	}
}

// await waits for a time, and reports whether a request or the end of ctx came first.
func (f *finder) await(ctx context.Context, due <-chan time.Time) (early bool) {
	select {
	case <-due:
		return false
	case <-f.requested:
	case <-ctx.Done():
	}
	return true
}

// scan reports false if the store failed or an entity had no live owner. The inbox's own scan reports a
// store outage.
func (f *finder) scan(ctx context.Context) (complete bool) {
	due := Marker(f.Type).UnixMicro()
	complete = true
	members := f.members()
	for after := (store.Position{Due: due}); ; {
		limited, cancel := context.WithTimeout(ctx, scanTimeout)
		page, err := f.db.Pending(limited, f.Node.Name(), after, due, scanPage)
		if cancel(); err != nil {
			return false
		}
		for _, m := range page {
			if after = m.Position; m.Type != f.Type {
				continue
			}
			switch owner, err := f.Locate(m.Entity); {
			case err != nil:
			case owner != f.Node.ID() && !slices.Contains(members, owner.UID): // the region may not have heard of a removal yet, and has then not asked for a new home
				complete = false
			case owner == f.Node.ID() && !f.found(m.Entity):
				return true
			}
		}
		if len(page) < scanPage {
			return complete
		}
	}
}
