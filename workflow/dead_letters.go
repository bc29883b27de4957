package workflow

import "context"

// discardDeadLetters deletes a run's dead letters, which have its refused signals.
func (m mail) discardDeadLetters(ctx context.Context, id string) error {
	return m.service().EraseDeadLetters(ctx, m.typ, id)
}
