package report

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/pace"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/store"
)

const (
	actionsKey    = "operator-actions" // in the store, so it must not change
	keepActions   = 30 * 24 * time.Hour
	maxActions    = 1000
	recentActions = 50 // of each node, in the timeline
)

// An Action is an operator's change, with the equal ones that have followed it closely. It is stored as JSON.
type Action struct {
	Text   string    `json:"text"`
	From   string    `json:"from"` // the client's host
	First  time.Time `json:"first"`
	Latest time.Time `json:"latest"`
	Times  int       `json:"times"`
	Node   int64     `json:"nodeUid,string"`
}

// An auditLog has the actions that were taken through one node, and adds them to a list in the store that all nodes share.
// It does so in the background, so that an operator can still act during an outage.
type auditLog struct {
	node    *troupe.Node
	changed chan struct{} // wakes keepSaving; its capacity is 1
	all     sharedRead[[]Action]

	mu           sync.Mutex
	own          []Action
	added, saved int // how many changes of own there have been, and how many of those are in the store
}

// start begins to save the actions, and saves them once more when the node leaves.
func (l *auditLog) start() {
	n := l.node
	if n.Store() == nil {
		return
	}
	go l.keepSaving()
	_ = n.OnLeave("operator actions", func(ctx context.Context) error { // it fails only if the node is already leaving
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if err := l.save(ctx); err != nil { // that must not fail the handoff
			n.Log().Warn("the latest operator actions are only in the log", "error", err)
		}
		return nil
	})
}

// add records an action of the client at an address. Equal actions within a minute share one entry,
// so that a bulk operation does not push the others out of the list.
func (l *auditLog) add(text, client string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	text = fmt.Sprintf("%.120s", text) // so that the list fits into one stored value
	host, _, _ := net.SplitHostPort(client)
	n := len(l.own)
	if repeats := n > 0 && l.own[n-1].Text == text && l.own[n-1].From == host && time.Since(l.own[n-1].Latest) <= time.Minute; !repeats {
		l.own = last(append(l.own, Action{Text: text, From: host, First: time.Now(), Node: l.node.ID().UID}), maxActions)
	}
	a := &l.own[len(l.own)-1]
	a.Latest, a.Times = time.Now(), a.Times+1
	l.added++
	wake.Signal(l.changed)
}

// keepSaving saves the actions at most once a second, until the node stops. It repeats a failed
// save.
func (l *auditLog) keepSaving() {
	for running := true; running; running = pace.Sleep(l.node, time.Second, l.node.Done()) {
		select {
		case <-l.changed:
		case <-l.node.Done():
			return
		}
		ctx, cancel := whileRunning(l.node, web.Timeout)
		if err := l.save(ctx); err != nil { // the job's metrics count the failure
			wake.Signal(l.changed)
		}
		cancel()
	}
}

var auditJob = jobs.Job{Name: "operator_actions"}

// save replaces this node's part of the stored list, so it can be repeated.
func (l *auditLog) save(ctx context.Context) error {
	for {
		l.mu.Lock()
		own, added, saved := slices.Clone(l.own), l.added, l.saved
		l.mu.Unlock()
		if added == saved {
			return nil
		}
		checkpoint := jobs.Checkpoint{Key: actionsKey}
		all, err := l.load(ctx, &checkpoint)
		if err != nil {
			return err
		}
		all = append(slices.DeleteFunc(all, func(a Action) bool { return a.Node == l.node.ID().UID }), own...)
		sorting.Stable(all, func(a, b Action) int { return a.Latest.Compare(b.Latest) })
		err = checkpoint.Save(auditJob.Begin(ctx, l.node), last(slices.DeleteFunc(all, Action.expired), maxActions))
		if err == nil {
			l.mu.Lock()
			l.saved = added
			l.mu.Unlock()
		}
		if !errors.Is(err, store.ErrConflict) {
			return err
		}
	}
}

func (a Action) expired() bool { return time.Since(a.Latest) > keepActions }

// load reads the actions of all nodes that have not expired. from then has the version that a save
// must replace.
func (l *auditLog) load(ctx context.Context, from *jobs.Checkpoint) (all []Action, err error) {
	if l.node.Store() != nil {
		err = from.Load(auditJob.Begin(ctx, l.node), &all)
	}
	return slices.DeleteFunc(all, Action.expired), err
}

// stored returns a recent copy of the stored list. It hardly waits, because the overview must work during an outage.
func (l *auditLog) stored(ctx context.Context) []Action {
	ctx, cancel := context.WithTimeout(ctx, overviewTTL)
	defer cancel()
	all, _ := l.all.get(ctx, l.node, func(ctx context.Context) ([]Action, error) { return l.load(ctx, &jobs.Checkpoint{Key: actionsKey}) })
	if all == nil {
		return nil
	}
	return slices.Clone(*all)
}

// recent returns this node's latest actions as entries of the timeline.
func (l *auditLog) recent() []adminjson.TimelineEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return entriesOf(l.own)
}

// entriesOf converts the latest of some actions to entries of the timeline.
func entriesOf(all []Action) (entries []adminjson.TimelineEntry) {
	for _, a := range last(all, recentActions) {
		if a.Times > 1 {
			a.Text += fmt.Sprintf(" (%d times)", a.Times)
		}
		entries = append(entries, adminjson.TimelineEntry{At: a.Latest, Text: "Operator: " + a.Text})
	}
	return entries
}
