package entity

import (
	"context"
	"fmt"
	"strings"

	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A keyUse is a call with a key that derives from its method, task or step. Its zero value stands for any other call.
type keyUse struct {
	among *work.UsedKeys
	work.KeyUse
}

// useKey refuses a second call to one entity with the same derived key, unless the first has failed. The entity would
// take it for a repeat, and do its work only once. Numbering the uses instead would apply a retry after a timeout twice.
func useKey(ctx context.Context, to *client, m *method, id string) (keyUse, error) {
	if m.view || !m.of.durable || to == nil {
		return keyUse{}, nil
	}
	key, _ := ctx.Value(idempotencyKey{}).(string)
	if key == "" {
		return keyUse{}, nil
	}
	from, attempt := methodOf(ctx, to), work.Running(ctx)
	use := keyUse{KeyUse: work.KeyUse{Type: m.of.name, ID: id, Key: key}}
	isOfAttempt := attempt != nil && attempt.Key != "" && strings.Contains(key, attempt.Key)
	switch {
	case from != nil && strings.Contains(key, derivedKeyPrefix):
		use.among = from.usedKeys()
	case from == nil && isOfAttempt && !ownType.MatchString(m.of.name): // Troupe repeats its own calls on purpose
		use.among = attempt.UsedKeys()
	}
	if use.among == nil || use.among.Add(use.KeyUse) {
		return use, nil
	}
	err := fmt.Errorf("%w: a second call of %s/%.80s has the key of the first, and would be taken for its repeat; "+
		"give each call its own key, such as one with the index of the loop", ErrKeyRequired, m.of.name, id)
	if from == nil {
		return keyUse{}, refuseInAttempt(attempt, err)
	}
	return keyUse{}, from.refuse(engine.MarkDefect(err))
}

// end takes the call's error, and returns it. A call that has failed may be repeated.
func (u keyUse) end(err error) error {
	if err != nil && u.among != nil {
		u.among.Remove(u.KeyUse)
	}
	return err
}

func (c *call) usedKeys() *work.UsedKeys {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.keys == nil {
		c.keys = new(work.UsedKeys)
	}
	return c.keys
}
