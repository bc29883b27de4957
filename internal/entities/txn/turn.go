package txn

import "time"

const (
	wakeAgain       = 10 * time.Millisecond
	maxMessagesTurn = 100 * time.Millisecond
)

// A turn alternates between an entity's locks and its messages. A round serves the requests that wait at its start. The
// messages then get as long as it has taken, or until they reach the wake-up that it has left in the mailbox.
//
// While a request waits, its entity has a round, a holder or one wake-up. The end of each calls [partition.wake].
type turn struct {
	rounds   int     // in progress; two only while incarnations overlap
	wakeUp   *wakeUp // nil unless one is on its way
	resumeAt time.Time
}

// A wakeUp is the message that has an entity look for requests. It implements extension.LocalReceipt.
type wakeUp struct {
	partition *partition
	host      *Host
	key       Key
}

func (w *wakeUp) send() {
	loan := w.host.Borrow(w.key.ID)
	if loan != nil {
		w.partition.serveOnLoan(w.key, loan)
		return
	}
	sent := w.host.Wake(w.key.ID, w)
	if sent {
		return
	}
	if owner, _ := w.host.Locate(w.key.ID); owner != w.partition.manager.link.self {
		w.partition.refuseAll(w.key, giveWay, "its shard is moving")
	}
	w.Handled() // otherwise its mailbox is full, or it is being passivated
}

// Handled has another sent later, unless this one has begun a round.
func (w *wakeUp) Handled() {
	p := w.partition
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.turns[w.key]; t.wakeUp == w {
		t.wakeUp = nil
		p.turns[w.key] = t
		time.AfterFunc(wakeAgain, func() { p.wake(w.key) })
	}
}

func (w *wakeUp) Returned(err error) {
	if err != nil {
		w.partition.refuseAll(w.key, remedyFor(err), err.Error())
	}
	w.Handled()
}
