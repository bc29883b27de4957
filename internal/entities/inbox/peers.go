package inbox

import (
	"context"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

// A method is a method or message type of an entity type.
type method struct{ Type, Name string }

// anyMethod asks whether a member has the type at all.
const anyMethod = "troupe.any"

// peers finds out whether another member declares a method that this node lacks. It asks only when
// it meets one.
type peers struct {
	link *link

	mu        sync.Mutex
	inquiries map[method]*inquiry
}

type inquiry struct {
	began, asked time.Time
	denied       time.Time // when a caller last gave up waiting for an answer
	declarer     troupe.ID // an incarnation's declarations never change
}

const (
	answerWithin = time.Second
	maxInquiries = 1024
)

// mayDeclare reports whether a member declares the method, or has not had time to say so.
func (p *peers) mayDeclare(typ, name string) bool {
	if p.link.node == nil {
		return false
	}
	view, m := p.link.node.View(), method{typ, name}
	may, ask := p.inquire(view, m, time.Now())
	for i := 0; ask && i < len(view.Members); i++ {
		if id := view.Members[i].ID; id != view.Self {
			p.link.send(id, frame{Question: &m})
		}
	}
	return may
}

func (p *peers) inquire(view *troupe.View, m method, now time.Time) (may, ask bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.inquiries[m]
	if q != nil && !q.declarer.IsZero() {
		if _, member := view.Member(q.declarer); member {
			return true, false
		}
		q = nil
	}
	if q == nil {
		if p.inquiries == nil || len(p.inquiries) >= maxInquiries {
			p.inquiries = map[method]*inquiry{}
		}
		q = &inquiry{began: now}
		p.inquiries[m] = q
	}
	if ask = now.Sub(q.asked) >= answerWithin/2; ask {
		q.asked = now
	}
	return len(view.Members) > 1 && now.Sub(q.began) < answerWithin, ask
}

// receive handles a question or an answer.
func (p *peers) receive(from troupe.ID, f frame) {
	if f.Question != nil {
		if q := p.link.service.queue(f.Question.Type); q != nil && (f.Question.Name == anyMethod || q.host.Declares(f.Question.Name)) {
			p.link.send(from, frame{Declared: f.Question})
		}
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if q := p.inquiries[*f.Declared]; q != nil {
		q.declarer = from
	}
}

// await asks the other members, and reports whether one declares the method.
func (p *peers) await(ctx context.Context, m method) bool {
	node := p.link.node
	if node == nil || len(node.View().Members) < 2 || p.link.start() != nil {
		return false
	}
	running := p.link.service.ctx
	for began := time.Now(); ctx.Err() == nil && running.Err() == nil; wake.Sleep(running, answerWithin/100) {
		p.mayDeclare(m.Type, m.Name)
		declared, asking := p.answered(m, began)
		if declared || !asking {
			return declared
		}
	}
	return true // it is not known, which must not pass for a no
}

// answered reports whether a member has declared the method, and otherwise whether one still may.
// A recent no is shared, so that many callers do not each wait for it.
func (p *peers) answered(m method, asked time.Time) (declared, asking bool) {
	const validFor = 5 * time.Second
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.inquiries[m]
	switch {
	case q == nil:
		return false, true
	case !q.declarer.IsZero():
		return true, false
	case time.Since(q.denied) < validFor:
		return false, false
	case time.Since(asked) < answerWithin:
		return false, true
	}
	q.denied = time.Now()
	return false, false
}
