package outbound

import (
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// A Fate says whether a node is still a member, and how it has ended otherwise.
type Fate uint8

// The fates.
const (
	Alive   Fate = iota
	Exited       // it has left gracefully
	Crashed      // it has gone in any other way
)

const (
	// ReportGrace is how long the final report of an exited owner may take to arrive through another node.
	ReportGrace = time.Second

	// watchAfter is the age from which an ask has its end watched. That costs too much for quick ones.
	watchAfter = 25 * time.Millisecond
)

// A peer has the unsettled messages at one node. It lasts as long as its link.
type peer struct {
	link     *channel.Link
	accounts *message.Accounts

	mu      sync.Mutex
	pending table
	windows map[int]*window // the present one of each shard

	unwatched []uint64 // the tokens of the asks since the last call of watch, without some that are settled
	watcher   *time.Timer

	fate      Fate
	goneAt    time.Time // when fate was set
	hasReport bool      // its final report has been applied
}

// isGone reports whether the peer will take no more requests.
func (p *peer) isGone() bool { return p.fate != Alive || p.hasReport || p.link.IsClosed() }

// awaitsReport reports whether a peer that is gone may still settle its open messages: by itself until
// it has exited, and then by its final report.
func (p *peer) awaitsReport(now time.Time) bool {
	if p.fate == Alive {
		return !p.link.IsClosed()
	}
	return p.fate == Exited && !p.hasReport && now.Sub(p.goneAt) < ReportGrace
}

// addLocked keeps a message that has been sent in a window.
func (p *peer) addLocked(w *window, m *Pending) {
	w.push(m)
	p.pending.add(m)
	if m.Ask == nil {
		return
	}
	isFirst := len(p.unwatched) == 0
	if len(p.unwatched) == cap(p.unwatched) { // most are settled by now, so the list stays short
		p.unwatched = slices.DeleteFunc(p.unwatched, func(token uint64) bool { return p.pending.find(token) == nil })
		p.unwatched = slices.Grow(p.unwatched, len(p.unwatched)+1)
	}
	p.unwatched = append(p.unwatched, m.token)
	switch {
	case !isFirst:
	case p.watcher == nil:
		p.watcher = time.AfterFunc(watchAfter, p.watch)
	default:
		p.watcher.Reset(watchAfter)
	}
}

func (p *peer) removeLocked(m *Pending) {
	if m.window != nil {
		m.window.remove(m)
	}
	p.pending.remove(m)
}

// release frees a message that has been removed, and needs no report.
func (p *peer) release(m *Pending) {
	p.accounts.Refund(&m.Message)
	m.Recycle()
}

// settle applies an owner's record about one request. It returns the request's window if its route must act.
func (p *peer) settle(o *Owner, kind call.Kind, token uint64, body []byte) (needsRoute *window) {
	p.mu.Lock()
	m := p.pending.find(token)
	if m == nil {
		p.mu.Unlock()
		if kind == call.Value || kind == call.Error {
			p.accounts.Counts.Add(message.DropLateReply)
		}
		return nil
	}
	w, ask := m.window, m.Ask
	isSettled := p.applyLocked(m, kind, body)
	if isSettled {
		p.removeLocked(m)
	}
	// The first return stops new messages, and the last settlement lets a waiting route go on.
	if w != nil && (w.isAwaited && w.counts[open] == 0 || kind == envelope.KindReturned && w.counts[returned] == 1) {
		needsRoute = w
	}
	p.mu.Unlock()
	if !isSettled {
		return needsRoute
	}
	isRepeat := m.IsRepeat()
	p.release(m)
	if ask != nil && kind.IsReply() {
		o.wake(ask.Tracker())
		resolve(ask, kind, body, isRepeat)
	}
	return needsRoute
}

// applyLocked changes the state of m, and reports whether the sender is done with it.
func (p *peer) applyLocked(m *Pending, kind call.Kind, body []byte) (isSettled bool) {
	switch {
	case kind.IsReply():
		return true
	case kind == call.Stage:
		m.Tracker().Advance(askstate.Stage(body[0]))
	case m.state != open:
	case kind == envelope.KindReturned:
		m.Flags |= envelope.Flags(body[0]) & (envelope.FlagRepeat | envelope.FlagStarted)
		if m.Flags.Has(envelope.FlagStarted) {
			m.Tracker().Advance(askstate.StageRunning)
		}
		m.window.become(m, returned)
	case m.Ask == nil || m.Tracker().Abandoned():
		return true
	default:
		m.Tracker().Advance(askstate.StageNoReply)
		m.window.become(m, handled)
	}
	return false
}

// watch has askEnded called for the asks that are still unsettled.
func (p *peer) watch() {
	type slowAsk struct {
		token uint64
		ask   askstate.Tracker // Pending.Ask may serve another ask once the lock is released
	}
	var slow []slowAsk
	p.mu.Lock()
	for _, token := range p.unwatched {
		if m := p.pending.find(token); m != nil {
			slow = append(slow, slowAsk{token, m.Tracker()})
		}
	}
	p.unwatched = nil
	p.mu.Unlock()
	for _, s := range slow {
		s.ask.To.OnEnd(s.ask.Ask, func() { p.askEnded(s.token) })
	}
}

// askEnded follows an ask that has ended without its owner's reply. The owner then skips it, or counts
// it as wasted. The copy is dropped, unless a handler has begun the ask; see message.Message.IsExpired.
func (p *peer) askEnded(token uint64) {
	p.mu.Lock()
	m := p.pending.find(token)
	if m == nil {
		p.mu.Unlock()
		return
	}
	call.Put(p.link.First(), call.Cancel, token, nil)
	ask := m.Tracker()
	isNeeded := m.state != handled && ask.Abandoned() && ask.Started()
	if !isNeeded {
		p.removeLocked(m)
	}
	p.mu.Unlock()
	if !isNeeded {
		p.release(m)
	}
}

// lose applies an owner's notice, and returns the window that it concerns, or nil.
func (p *peer) lose(n envelope.Notice) *window {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := p.windows[n.Shard]
	if w == nil || w.to.Epoch != n.Epoch {
		return nil
	}
	w.isLost = true
	return w
}

// applyReport takes the final report of an owner whose own records may not arrive any more.
func (p *peer) applyReport(r *envelope.Report) {
	var settled []*Pending
	p.mu.Lock()
	p.hasReport = true
	for _, w := range p.windows { // in any order
		settled = append(settled, w.apply(r)...)
	}
	for _, m := range settled {
		p.removeLocked(m)
	}
	p.mu.Unlock()
	for _, m := range settled {
		p.release(m)
	}
}

// setFate records the end of the peer's node, and reports whether that is new.
func (p *peer) setFate(f Fate, now time.Time) (isNew bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.fate != Alive || f == Alive {
		return false
	}
	p.fate, p.goneAt = f, now
	return true
}

// review removes the handled asks that can get no reply, and those that another node has made and
// given up. Nothing ends the latter on this node. isObsolete means that no record can arrive any more.
func (p *peer) review(now time.Time) (lost []*Pending, isObsolete bool) {
	var abandoned []*Pending
	p.mu.Lock()
	isObsolete = p.isGone() && !p.awaitsReport(now)
	for m := range p.pending.all {
		switch {
		case m.state != handled:
		case m.Tracker().Abandoned():
			abandoned = append(abandoned, m)
		case isObsolete && m.window == nil:
			lost = append(lost, m)
		}
	}
	for _, m := range append(abandoned, lost...) {
		p.removeLocked(m)
	}
	p.mu.Unlock()
	for _, m := range abandoned {
		call.Put(p.link.First(), call.Cancel, m.token, nil)
		p.release(m)
	}
	return lost, isObsolete
}

// takeAll removes every message.
func (p *peer) takeAll() (all []*Pending) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for m := range p.pending.all {
		all = append(all, m)
	}
	for _, m := range all {
		p.removeLocked(m)
	}
	return all
}

// has reports whether a message matches.
func (p *peer) has(match func(*Pending) bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for m := range p.pending.all {
		if match(m) {
			return true
		}
	}
	return false
}
