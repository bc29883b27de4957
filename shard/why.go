package shard

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// Why explains where an entity is and what it waits for.
type Why struct {
	Type, ID, Shard string
	At              time.Time // of the question; all times are by the clock of the node asked
	Home            troupe.ID // the best known host, or zero
	Accounts        []Account // from the node asked, the placement authority and the host, in that order
	Problem         string    // set if the ID is invalid; the fields above are then empty
	Idle            bool      // the entity is not running, and nothing keeps its next message from starting it
}

// Account is one node's report on a shard.
type Account struct {
	Node  troupe.ID
	Part  string        // "asked", "decides" or "hosts": the first that is true
	State string        // a description of the shard's state on that node
	Waits []troupe.Wait // causes before what they cause; empty when it waits for nothing there
	Err   error         // set if the node did not report
}

// account is one as it travels and is put together.
type account struct {
	State    string
	Home     troupe.ID // zero while it is unknown or moving
	Deciders []troupe.ID
	Idle     bool // the shard is hosted here, and the entity is not running
	Waits    []agedWait
}

// An agedWait is a wait whose times are counted from when it was told, so that no
// clock is compared with another. Zero is not known, or none.
type agedWait struct {
	Wait      troupe.Wait
	For, Left time.Duration
}

func aged(w troupe.Wait, now time.Time) agedWait {
	a := agedWait{Wait: w}
	if !w.Since.IsZero() {
		a.For = max(1, now.Sub(w.Since))
	}
	if !w.Until.IsZero() {
		a.Left = cmp.Or(w.Until.Sub(now), 1)
	}
	a.Wait.Since, a.Wait.Until = time.Time{}, time.Time{}
	return a
}

func (a agedWait) at(now time.Time) troupe.Wait {
	w := a.Wait
	if a.For != 0 {
		w.Since = now.Add(-a.For)
	}
	if a.Left != 0 {
		w.Until = now.Add(a.Left)
	}
	return w
}

// account is what this node knows of a shard and one of its entities.
func (m *monitor) account(shard, id string) account {
	s, ok := m.r.slots.named(shard)
	if !ok {
		return account{State: fmt.Sprintf("there is no shard %q of %d here", shard, m.r.typ.Shards)}
	}
	a := account{State: slotReport{s}.describe() + slotReport{s}.describeEntities()}
	a.Home, _ = m.Home(shard)
	if detail := m.r.metrics.Detail.Load(); detail != nil && a.Home == m.r.self {
		a.State += (*detail)(id)
	}
	a.Idle = a.Home == m.r.self && m.r.hosts.Find(id) == nil && !(slotReport{s}).failedToStart(id)
	waits, deciders, ran := m.r.control.Why(shard)
	a.Deciders = deciders
	for _, w := range append(waits, slotReport{s}.waits()...) {
		a.Waits = append(a.Waits, aged(w, time.Now()))
	}
	switch {
	case !ran:
		a.State += "; this node has ended"
	case a.Home.IsZero() && len(a.Waits) == 0:
		a.State = "shard " + shard + ": no route here yet; this node asks for one when a message needs it"
	}
	return a
}

// Why implements [Region].
func (m *monitor) Why(ctx context.Context, id string) Why {
	w := Why{Type: m.r.typ.Name, ID: id, At: time.Now()}
	s, err := m.r.slots.of(id)
	if err != nil {
		w.Problem = err.Error()
		return w
	}
	w.Shard = s.shard
	own := m.account(s.shard, id)
	w.add(m.r.self, "asked", own, nil)
	home, idle := own.Home, own.Idle
	inquire := func(node troupe.ID, part string) account {
		told, err := askAdmin(ctx, m.r.node.admin(), node, askAccount{Type: m.r.typ.Name, Shard: s.shard, ID: id})
		w.add(node, part, told, err)
		idle = idle || told.Idle
		return told
	}
	for _, decider := range own.Deciders {
		if decider != m.r.self {
			home = cmp.Or(inquire(decider, "decides").Home, home)
		}
	}
	if home.IsZero() && w.healthy() {
		home, idle = findHost(m.ClusterStats(ctx), s.shard)
	}
	known := slices.ContainsFunc(w.Accounts, func(a Account) bool { return a.Node == home })
	if !home.IsZero() && !known {
		inquire(home, "hosts")
	}
	w.Home, w.Idle = home, idle && w.healthy()
	return w
}

func (w *Why) healthy() bool {
	return !slices.ContainsFunc(w.Accounts, func(a Account) bool { return a.Err != nil || len(a.Waits) > 0 })
}

// findHost returns the node that hosts a shard. If there certainly is none, placeable reports
// whether a node can take it.
func findHost(stats ClusterStats, shard string) (host troupe.ID, placeable bool) {
	for _, r := range stats.Regions {
		if slices.ContainsFunc(r.Shards, func(s ShardStat) bool { return s.Shard == shard }) {
			return r.Node, false
		}
		placeable = placeable || r.Hosts && r.Registered && !r.Drained
	}
	return troupe.ID{}, placeable && len(stats.Silent) == 0
}

func (w *Why) add(node troupe.ID, part string, a account, err error) {
	now := time.Now()
	told := Account{Node: node, Part: part, State: a.State, Err: err}
	for _, wait := range a.Waits {
		told.Waits = append(told.Waits, wait.at(now))
	}
	w.Accounts = append(w.Accounts, told)
}

// String formats the explanation as several lines.
func (w Why) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s/%s", w.Type, printable.ID(w.ID))
	switch {
	case w.Problem != "":
		fmt.Fprintf(&b, ": %s\n", w.Problem)
		return b.String()
	case w.Idle:
		fmt.Fprintf(&b, ", shard %s, is idle, starts on its next message\n", w.Shard)
	case w.Home.IsZero():
		fmt.Fprintf(&b, ", shard %s, has no known home\n", w.Shard)
	default:
		fmt.Fprintf(&b, ", shard %s, lives on %s\n", w.Shard, w.Home.Address)
	}
	for _, a := range w.Accounts {
		if a.Err != nil {
			fmt.Fprintf(&b, "\n%s (%s) did not report: %v\n", a.Node.Address, a.Part, a.Err)
			continue
		}
		fmt.Fprintf(&b, "\n%s (%s): %s\n", a.Node.Address, a.Part, a.State)
		for _, wait := range a.Waits {
			b.WriteString(indent(wait.Text(w.At)))
		}
	}
	return b.String()
}

func indent(text string) string {
	return "  " + strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", "\n  ") + "\n"
}

// The kinds of wait of a shard or type.
const (
	WaitHome     = protocol.WaitHome     // a shard's home
	WaitHandOver = protocol.WaitHandOver // a step of a handoff
	WaitEnd      = protocol.WaitEnd      // the end of a shard's entities, so that it can move
	WaitHandler  = protocol.WaitHandler  // a blocked handler or Start
	WaitDecider  = protocol.WaitDecider  // a placement authority
	WaitDrain    = protocol.WaitDrain    // a node that takes the shards of this drained one
)

// An OverdueWait is a wait that has lasted longer than it may.
type OverdueWait struct {
	Type  string
	Shard string // empty: the type as a whole
	Wait  troupe.Wait
	// Fatal means that entities ignore cancellation and block their shard's move. Restart the
	// process.
	Fatal bool
}
