package txn

import (
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/txn/locks"
)

// A partition has the locks of the entities whose keys hash to it. Every operation concerns one entity, so
// no goroutine holds the mutexes of two partitions.
type partition struct {
	manager *Manager

	mu       sync.Mutex
	table    locks.Table
	locks    map[lockID]*Lock
	signals  map[Key]chan struct{} // of initiators that wait for lower locks
	turns    map[Key]turn
	checking bool // requestChecks is due
}

type lockID struct {
	key       Key
	execution string
}

func (p *partition) receive(asker address, r *request) {
	if len(r.HandOver) > 0 {
		wasSealed := p.manager.sealed.complete(lockID{r.Key, r.Execution}, handOverOf(p.manager.link, asker, r))
		if wasSealed {
			return
		}
	}
	if r.Lock != nil {
		p.manager.ordering.adopt(r.Lock.Order)
	}
	l, refused := p.admit(asker, r)
	if refused != nil {
		refused.Declined = r.Lock != nil && r.Lock.Direct
		p.manager.link.answer(asker, r.Execution, r.Key, refused)
	} else if r.Lock != nil {
		p.wake(r.Key)
		p.limitWait(l)
	}
}

// limitWait refuses a request that is not granted in time. Most are granted at once, and need no timer.
func (p *partition) limitWait(l *Lock) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l.granted.IsZero() && p.locks[l.id] == l {
		l.overdue = time.AfterFunc(l.maxWait(), func() { p.refuse(l, giveWay, p.holderOf(l.id.key)) })
	}
}

// reportEntries answers a request with an Index. The entity's own goroutine cannot, because its method is waiting.
func (p *partition) reportEntries(asker address, r *request) {
	p.mu.Lock()
	l := p.locks[lockID{r.Key, r.Execution}]
	p.mu.Unlock()
	answer := refusal(giveWay, r.Key, "its lock was lost")
	if l != nil && l.scope.Load() != nil {
		answer = l.scope.Load().ownEntries(r.Index)
	}
	p.manager.link.answer(asker, r.Execution, r.Key, answer)
}

// admit gives a request to its lock, which it queues if it is new.
func (p *partition) admit(asker address, r *request) (l *Lock, refused *reply) {
	host := p.manager.host(r.Key.Type)
	view := host.onlyReads(r.Call)
	p.mu.Lock()
	defer p.mu.Unlock()
	l = p.locks[lockID{r.Key, r.Execution}]
	if l == nil && r.Lock != nil {
		l, refused = p.enqueue(host, asker, r)
	}
	if refused != nil {
		refused.View = view
		return nil, refused
	}
	if l == nil || l.hasStep() {
		return nil, refusal(giveWay, r.Key, "its lock was lost")
	}
	l.step = step{r, asker, view}
	l.session.rouse()
	return l, nil
}

// enqueue adds a lock. The caller holds the mutex.
func (p *partition) enqueue(host *Host, asker address, r *request) (*Lock, *reply) {
	l := newLock(p, host, asker, r)
	if host == nil || p.manager.bytes.Load()+l.bytes > maxWaitingBytes {
		return nil, refusal(giveWay, r.Key, "its node cannot take the request now")
	}
	wanted := l.request()
	wanted.Guest = l.Promise && host.onlyReads(r.Call) && host.Promises(r.Key.ID, r.Call.Method)
	if !wanted.InOrder {
		p.noteCommits(r.Key)
	}
	switch p.table.Request(r.Key, wanted) {
	case locks.Outranked:
		refused := refusal(awaitSenior, r.Key, seniorReason)
		refused.Order = new(p.manager.ordering.current())
		return nil, refused
	case locks.Busy:
		return nil, refusal(runAgain, r.Key, "it is locked")
	case locks.Blocked:
		return nil, refusal(giveWay, r.Key, blockedReason)
	case locks.Full:
		return nil, refusal(giveWay, r.Key, "too many transactions wait for it")
	case locks.Queued:
	}
	p.locks[l.id] = l
	p.manager.bytes.Add(l.bytes)
	host.pending.Add(1)
	wake.Signal(p.signals[r.Key])
	if holder, _ := p.table.State(r.Key); holder != "" {
		held := p.locks[lockID{r.Key, holder}]
		l.contended = !held.Shared && held.asker != (address{})
		if l.Shared || wanted.Guest {
			held.session.rouse()
		}
	}
	return l, nil
}

// noteCommits lets requests wait in any order for the holders that are committing. Of an execution on
// another node, that is known only once its outcome has arrived. The caller holds the mutex.
func (p *partition) noteCommits(k Key) {
	p.table.NoteCommits(k, func(execution string) bool {
		if outcome := p.locks[lockID{k, execution}].outcome; outcome != nil {
			return outcome.Verdict == engine.Committed
		}
		x := p.manager.running(execution)
		return x != nil && x.committing.Load()
	})
}

// outOfOrder refuses a request that would have been refused without InOrder.
func (p *partition) outOfOrder(id lockID) {
	p.mu.Lock()
	p.noteCommits(id.key)
	l, needsOrder := p.locks[id], p.table.NeedsOrder(id.key, id.execution)
	p.mu.Unlock()
	if needsOrder {
		p.refuse(l, runAgain, "it is locked")
	}
}

func (p *partition) holderOf(k Key) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if holder, _ := p.table.State(k); holder != "" {
		return "it is locked by " + p.locks[lockID{k, holder}].Name
	}
	return busyReason
}

// wake makes sure that an entity sees its requests, and forgets one that has none.
func (p *partition) wake(k Key) {
	var next *wakeUp
	p.mu.Lock()
	t := p.turns[k]
	switch holder, waiting := p.table.State(k); {
	case t.rounds > 0 || t.wakeUp != nil || holder != "":
	case waiting == 0:
		delete(p.turns, k)
	default:
		next = &wakeUp{p, p.manager.host(k.Type), k}
		p.turns[k] = turn{wakeUp: next, resumeAt: t.resumeAt}
	}
	p.mu.Unlock()
	if next != nil {
		next.send()
	}
}

// refuseAll ends the requests that other entities have for one.
func (p *partition) refuseAll(k Key, r remedy, reason string) {
	var requests []*Lock
	p.mu.Lock()
	for _, waiting := range slices.Concat(p.table.Waiting(k), p.table.Guests(k)) {
		requests = append(requests, p.locks[lockID{k, waiting.Execution}])
	}
	p.mu.Unlock()
	for _, l := range requests {
		if l.asker != (address{}) {
			p.refuse(l, r, reason)
		}
	}
}

// refuse ends a request, unless it has been granted.
func (p *partition) refuse(l *Lock, r remedy, reason string) {
	p.mu.Lock()
	waiting := p.locks[l.id] == l && l.granted.IsZero()
	if waiting {
		p.remove(l)
	}
	p.mu.Unlock()
	if waiting {
		l.host.Meter.LockWait.Add(time.Since(l.requested))
		l.answer(l.asker, refusal(r, l.id.key, reason))
	}
}

// remove deletes a lock or a request. The caller holds the mutex.
func (p *partition) remove(l *Lock) {
	p.table.Release(l.id.key, l.id.execution)
	delete(p.locks, l.id)
	p.manager.bytes.Add(-l.bytes)
	l.host.pending.Add(-1)
	if l.overdue != nil {
		l.overdue.Stop()
	}
}

// discard is remove for a lock whose last question, if any, gets no reply.
func (p *partition) discard(l *Lock) {
	p.remove(l)
	if l.hasStep() {
		p.manager.link.answering.Delete(l.step.asker)
	}
}

func (p *partition) release(l *Lock) {
	defer p.wake(l.id.key)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.discard(l)
}

func (p *partition) end(e *end) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch l := p.locks[lockID{e.Key, e.Outcome.Execution}]; {
	case l == nil:
		p.manager.sealed.complete(lockID{e.Key, e.Outcome.Execution}, engine.HandOver{})
	case l.granted.IsZero():
		p.discard(l)
	case l.outcome == nil:
		l.outcome = &e.Outcome
		l.session.rouse()
	}
}

// grant returns nil if there is no request, or if an earlier incarnation still has the lock.
func (p *partition) grant(k Key, e Entity, round int) *Session {
	p.mu.Lock()
	defer p.mu.Unlock()
	execution := p.table.Grant(k)
	if execution == "" {
		return nil
	}
	s := p.newSession(k, e, round)
	s.take(execution)
	return s
}

// takeGuests removes an entity's guests. The caller must answer each, or pass it to demote.
func (p *partition) takeGuests(k Key) []*Lock {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.removeAll(k, p.table.TakeGuests(k))
}

// removeAll returns the locks that it has removed. The caller holds the mutex.
func (p *partition) removeAll(k Key, requests []locks.Request) (removed []*Lock) {
	for _, r := range requests {
		l := p.locks[lockID{k, r.Execution}]
		p.remove(l)
		removed = append(removed, l)
	}
	return removed
}

// demote has a guest ask for the lock. If its execution has ended meanwhile, the lock ends as after a lost frame.
func (p *partition) demote(guest *Lock) {
	r, lock := *guest.step.request, *guest.lockRequest
	lock.Promise, lock.Within = false, time.Until(guest.deadline)
	r.Lock = &lock
	p.receive(guest.asker, &r)
}

// occupy precedes a holder's calls to other entities, for which no guest may wait.
func (p *partition) occupy(holder *Lock) {
	p.mu.Lock()
	holder.calling++
	guests := p.removeAll(holder.id.key, p.table.Occupy(holder.id.key, holder.id.execution))
	p.mu.Unlock()
	for _, guest := range guests {
		p.demote(guest)
	}
}

func (p *partition) vacate(holder *Lock) {
	p.mu.Lock()
	defer p.mu.Unlock()
	holder.calling--
	if holder.calling == 0 {
		p.table.Vacate(holder.id.key, holder.id.execution)
	}
}

// beginRound returns the number of requests to serve, and whether there are guests.
func (p *partition) beginRound(k Key) (waiting int, guests bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.turns[k]
	t.rounds++
	p.turns[k] = t
	return len(p.table.Waiting(k)), len(p.table.Guests(k)) > 0
}

func (p *partition) endRound(k Key, began time.Time) {
	defer p.wake(k)
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.turns[k]
	p.turns[k] = turn{t.rounds - 1, t.wakeUp, time.Now().Add(min(time.Since(began), maxMessagesTurn))}
}

// serveUntil makes a round. It stops at the entity's own request, and reports whether it has granted that.
func (p *partition) serveUntil(k Key, own *Lock, e Entity) (granted bool) {
	waiting, guests := p.beginRound(k)
	defer p.endRound(k, time.Now())
	if guests {
		e.Sync()
		p.newSession(k, e, 0).proceed()
	}
	for waiting > 0 || own != nil {
		e.Sync()
		s := p.grant(k, e, waiting)
		if s == nil || s.holders[0] == own {
			return s != nil
		}
		s.proceed()
		waiting = s.left
	}
	return false
}

// watch returns a channel that has a value at first, and after each new request for an entity.
func (p *partition) watch(k Key) (requests <-chan struct{}, stop func()) {
	signal := make(chan struct{}, 1)
	signal <- struct{}{}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.signals[k] = signal
	return signal, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.signals, k)
	}
}

func (p *partition) block(k Key) (refused []*Lock) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, execution := range p.table.Block(k) {
		refused = append(refused, p.locks[lockID{k, execution}])
	}
	return refused
}
