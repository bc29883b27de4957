package running

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/entity/internal/callers"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/entities/live"
)

// A Session identifies a client across its connections. The client chooses it, so it is no
// credential.
type Session struct {
	ID      string
	Resumed bool // the client has had a connection in this session before
}

// Connections returns the keys of the entity's admitted connections, oldest first.
func (c Ctx) Connections() []string {
	if c.ListKeys != nil {
		return c.ListKeys()
	}
	return c.Site.Tables.Keys(c.ID())
}

// Disconnect closes one connection if the method succeeds.
func (c Ctx) Disconnect(key string, reason error) {
	c.disconnect(live.Selection{Key: key}, reason)
}

// DisconnectCaller closes the connections of a caller if the method succeeds. The admission
// function spares the connection on which it decides, so that a second login can replace the first.
func (c Ctx) DisconnectCaller(name string, reason error) {
	c.disconnect(live.Selection{Name: callers.HashOfName(name), OnlyAdmitted: c.Message.Method == message.AdmitMethod}, reason)
}

// disconnect has two stages. The connections leave the list with the method's success, so that no
// later call of theirs runs. Their clients are told only after the commit.
func (c Ctx) disconnect(which live.Selection, reason error) {
	if reason == nil || c.Site.Type.Admit == nil {
		c.Fail(fmt.Errorf("entity: to close a connection, pass a reason that is not nil, and declare OnConnect for the type %q", c.Site.Name))
		return
	}
	apply, commit := c.Site.Tables.Close(c.ID(), which, callerr.EncodeReason(reason))
	c.OnSuccess(apply)
	c.OnCommit(func(context.Context) { commit() })
}

// Push sends what value points to after the commit. A nil list of callers selects all connections,
// and an empty one none.
func (c Ctx) Push(p *spec.Push, value any, to []string) {
	m, err := p.Encode(c.Site.Name, value, to)
	if err != nil && c.Running() {
		c.Fail(fmt.Errorf("push %q: %w", p.Name, err))
		return
	}
	if to != nil && len(to) == 0 {
		return
	}
	queued := c.OnCommit(func(context.Context) { c.Site.Tables.Push(c.ID(), m) })
	if !queued {
		c.Site.Meter.DroppedPushes.Add(1)
		c.Site.Warnings.Warn("a push after its method has returned is dropped", "late push", slog.String("entity", c.Describe()), slog.String("push", p.Name))
	}
}
