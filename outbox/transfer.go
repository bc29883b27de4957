package outbox

import (
	"cmp"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
)

// These names are stored.
const (
	relayType   = "troupe.outbox"
	relayID     = "relay"
	relayMethod = "transfer"
)

// relayState is the state of the one entity that moves rows to the inbox. A commit stores a batch's
// messages together with their tokens, and the next batch is sent only once those rows are durably deleted.
// So no row is sent twice, and the store's fencing stops a former owner.
type relayState struct{ Sent []string }

// A transfer is the entity's method on one node.
type transfer struct {
	table table
	inbox *inbox.Service
}

// run deletes the previous batch and sends the next. Rows that are held until after a time stay.
func (t transfer) run(s *relayState, c entity.Ctx, at time.Time) (none entity.None, err error) {
	engine.TxOf(c).Repeatable()
	engine.TxOf(c).AllowLarge()      // interceptors may add metadata to each message
	if err := c.Sync(); err != nil { // until then, the previous batch may be lost
		return none, err
	}
	if err := t.table.delete(c, s.Sent); err != nil {
		return none, err
	}
	batch, err := t.table.batch(c, at)
	if err != nil {
		return none, err
	}
	if err := t.table.confirm(c, s.Sent, batch); err != nil {
		return none, err
	}
	batch, err = t.admit(c, batch)
	if err != nil {
		return none, err
	}
	s.Sent, err = t.post(c, batch)
	return none, err
}

// admit holds the messages that the inbox is known to refuse, and returns those that need not wait for them.
func (t transfer) admit(c entity.Ctx, batch []message) (admitted []message, _ error) {
	held := map[[2]string]bool{}
	for _, m := range batch {
		to := [2]string{m.call.Type, m.entity}
		if held[to] {
			continue
		}
		refusal := m.check()
		if refusal == nil {
			refusal = t.inbox.Admit(m.envelope(), true)
		}
		if refusal == nil {
			admitted = append(admitted, m)
			continue
		}
		held[to] = true
		if err := t.table.hold(c, &m, refusal); err != nil {
			return nil, err
		}
	}
	return admitted, nil
}

// post adds the messages to the method's commit. A refusal that admit could not foresee fails all of it.
func (t transfer) post(c entity.Ctx, batch []message) (tokens []string, _ error) {
	entities := extension.Open((*entity.Sandbox)(nil))
	for _, m := range batch {
		if refusal := entities.Post(c, m.call.Type, m.entity, entity.Message{Method: m.call.Method, Arg: m.call.Arg, Caller: m.caller}); refusal != nil {
			err := t.table.hold(c, &m, refusal)
			return nil, cmp.Or(err, refusal)
		}
		tokens = append(tokens, m.token)
	}
	return tokens, nil
}
