package entity

import (
	"context"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/store/driver"
)

// rewriterOf returns the call with which a build has an entity write its entries.
func rewriterOf(c *client) func(ctx context.Context, name, id string) (string, error) {
	return func(ctx context.Context, name, id string) (string, error) {
		reason, err := actor.Ask(ctx, c.ref(id), Message{Method: indexMethod, Arg: []byte(name)})
		return string(reason), err
	}
}

// rewriteEntries answers that call. It changes neither the state nor the time of expiry.
func rewriteEntries(cmd *command) error {
	e := cmd.of
	cmd.bare = true
	return cmd.handleAs(engine.Command{}, func(_ any, c *call) ([]byte, error) {
		commands := e.host.indexes.Commands
		if commands == nil {
			return nil, unknownMethod(e.host.name, indexMethod)
		}
		entries, reason, err := commands.Rewrite(c.actor, string(c.message.Arg), c.actor.Name(), e.existingState())
		if err != nil {
			return nil, engine.Unrecorded{Err: err}
		}
		engine.TxOf(Ctx{c}).Repeatable()
		engine.TxOf(Ctx{c}).SetEntries([]driver.IndexEntries{entries}, index.Duplicate)
		return []byte(reason), nil
	})
}

// wokenByBuild returns the behavior of an entity that a build has started. Unless another message arrives, it
// stops again, and is never activated.
func wokenByBuild(e *incarnation) actor.Behavior[Message] {
	return func(a *actor.Ctx[Message], m Message) error {
		if m.probe != nil {
			return errNoLoan
		}
		switch {
		case m.Method != indexMethod && e.host.needsLive(a):
			return becomeLive(e.host, a, e, nil, m)
		case m.Method != indexMethod:
			a.Become(e.handle)
			return e.handle(a, m)
		}
		err := e.handle(a, m)
		failure := e.entity.Sync() // which the entity reports itself
		if err == nil && failure == nil && !hasQueued(a, nil) {
			a.Stop()
		}
		return err
	}
}
