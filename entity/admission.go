package entity

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/wire"
)

// OnConnect declares a function that admits a connection, or refuses it with an error. Until then the connection is not
// listed, gets no push or view, and makes no call. f runs like a method of the connection's caller, for one connection at
// a time, and for a new one after [OnPresence] has had the current list, unless the type has [BatchJoins]. Without a caller
// of type U, it gets the zero U. [Ctx.Session] distinguishes a reconnection from a new login.
//
// A refused socket is closed with 4422, or 4000 + the status of gateway.OnError. A temporary error or a panic gives 4503.
// The Ctx ends after 5 s.
//
// f runs again for each open connection when the entity has crashed or lost its state, with the same [Ctx.Connection].
// So it must admit a caller who already has a seat, and a ban must be part of the state. Calls that come from no
// socket do not pass through f. Call OnConnect before the first Join, such as in an init function.
func OnConnect[S any, U Identity](t *Type[S], f func(s *S, c Ctx, caller U) error) {
	declareAdmission((*definition)(t), erased.TypeFor[U](), f != nil, func(state any, c Ctx) error {
		caller, _ := Caller[U](c)
		return f(state.(*S), c, caller)
	})
}

func declareAdmission(t *definition, caller erased.Type, hasFunction bool, f func(any, Ctx) error) {
	_, err := callerCodec(caller)
	if !hasFunction || t.admit != nil {
		err = errors.New("the function of OnConnect is nil or declared twice")
	}
	t.admit, t.err = f, errors.Join(t.err, err)
}

// BatchJoins lets many new connections share one run of the function of [OnPresence]. Use it for
// entities that hundreds of clients join at once. Without it, a type that also has [OnConnect] runs
// the presence function once for each new connection, so the cost of joining grows with the list.
//
// The function of OnConnect still runs for one connection at a time, but the presence function may
// not have had the connections that were admitted just before. To limit the number of seats, count
// them in OnConnect itself, or use [Ctx.Connections].
func BatchJoins() Option { return func(o *settings) { o.batchJoins = true } }

// batchesJoins is also true without a presence function, because nothing can then observe a batch.
func (t *definition) batchesJoins() bool {
	return t.settings.batchJoins || t.admit != nil && t.present == nil
}

type clientSession struct {
	id      string
	resumed bool
}

// Session identifies the client whose connection the function of [OnConnect] decides on. Each call
// of connect in JavaScript, or of client.Open in Go, begins a session with a random ID, which all
// its connections share. resumed is false for a new login. It is true if the client reconnects, or
// if an open connection is admitted again after a crash.
//
// To keep a tab that wakes up from replacing a newer login, store the ID of each caller's latest
// session, and refuse a resumed session with another ID. The client chooses both results, so they
// are no credentials. They are "" and false outside OnConnect, and for a connection without a
// session, such as that of [PushOp.Listen].
func (c Ctx) Session() (id string, resumed bool) {
	if c.call.admission == nil {
		return "", false
	}
	return c.call.admission.id, c.call.admission.resumed
}

// A ConnectionID identifies one connection in the cluster. It stays the same when the entity moves or crashes, and can be stored.
type ConnectionID string

// Connection returns the socket that has called this method, or the connection that [OnConnect] decides on. Otherwise it is empty.
func (c Ctx) Connection() ConnectionID { return c.call.message.Socket }

// Connections returns the entity's admitted connections, oldest first. In the function of [OnPresence], they
// correspond to its list.
//
//go:noinline
func (c Ctx) Connections() []ConnectionID {
	var keys []string
	if c.call.listKeys != nil {
		keys = c.call.listKeys()
	} else {
		keys = c.call.site.connections.(*connections).tables.Keys(c.ID())
	}
	ids := make([]ConnectionID, len(keys))
	for i, key := range keys {
		ids[i] = ConnectionID(key)
	}
	return ids
}

// Disconnect closes a connection if the method succeeds. The connection gets the pushes so far, and then the reason,
// like a refusal of [OnConnect]. No later push or view reaches it, and no later call of it runs. An unknown ID is ignored.
//
// The type must have OnConnect, which decides whether the client may return. Otherwise the method fails.
//
//go:noinline
func (c Ctx) Disconnect(id ConnectionID, reason error) {
	disconnect(c.call, live.Selection{Key: string(id)}, reason)
}

// DisconnectCaller is [Ctx.Disconnect] for all connections of the caller with a name; see [Identity]. In the function of
// [OnConnect] it closes only those that were admitted before, so a second login can replace the first.
//
//go:noinline
func (c Ctx) DisconnectCaller(name string, reason error) {
	disconnect(c.call, live.Selection{Name: hashOfName(name), OnlyAdmitted: c.call.message.Method == admitMethod}, reason)
}

func disconnect(c *call, which live.Selection, reason error) {
	all := c.site.connections.(*connections)
	if reason == nil || all.client.Load().of.admit == nil {
		c.fail(fmt.Errorf("entity: to close a connection, pass a reason that is not nil, and declare OnConnect for the type %q", c.site.name))
		return
	}
	apply, commit := all.tables.Close(c.actor.Name(), which, encodeReason(reason))
	c.onSuccess = append(c.onSuccess, apply)
	c.afterCommit(func(context.Context) { commit() })
}

func encodeReason(err error) []byte { return wire.AppendError(nil, engine.Portable(err, false)) }

// decodeReason implements live.Route.DecodeReason.
func decodeReason(data []byte) error {
	err := wire.DecodeError(data)
	if unresolved(err) {
		return &outcomeError{err, NotHandled}
	}
	return &outcomeError{err, Rejected}
}

// The nodes of a type with OnConnect use these names, so that a node without it, of any release, serves none of their connections.
const (
	admitMethod    = "troupe.admit:"    // in place of liveMethod
	admittedPrefix = "troupe.admitted:" // before the method of a socket's call
)

// withoutAdmission returns the declared name of a method that a socket may have called.
func withoutAdmission(name string) string { return strings.TrimPrefix(name, admittedPrefix) }

const errUnlisted = Error("entity: the connection is closed, or its entity has not listed it again")

// checkAdmission fails unless this node and that of a request agree on whether the type has OnConnect.
func checkAdmission(t *definition, expected bool) error {
	switch has := t.admit != nil; {
	case expected && !has:
		return unhandledError{fmt.Errorf("%w: %s lacks OnConnect on the entity's node; finish the deployment", ErrUnknownMethod, t.name)}
	case has && !expected: // with ErrEnded, every release closes its sockets and has their clients connect again
		return fmt.Errorf("entity: %s lacks OnConnect on the connection's node; finish the deployment%.0w", t.name, shard.ErrEnded)
	}
	return nil
}

// callAdmitted handles a message with admittedPrefix.
func callAdmitted(l *liveEntity, c *call) error {
	if err := checkAdmission(l.host.of, true); err != nil {
		c.reply(nil, err)
		return nil
	}
	_, c.message.Method = splitMethod(c.message.Method)
	return l.call(c.message)
}

// isUnlisted reports whether a socket's call must not run. Ask it after deduplication: the sender repeats a refused
// call as a new one, which would apply a redelivered call twice.
func isUnlisted(h *host, c *call) bool {
	return c.message.Socket != "" && !h.live.tables.IsListed(c.actor.Name(), string(c.message.Socket))
}

// callFrom makes a socket's call, and repeats it until the entity lists the socket.
func callFrom(ctx context.Context, from *live.Conn, to *client, id string, m Message) ([]byte, error) {
	m.Socket = ConnectionID(from.Key())
	if to.of.admit != nil {
		m.Method = admittedPrefix + m.Method
	}
	for failures := 0; ctx.Err() == nil && !from.Ended(); failures++ {
		data, err := to.call(ctx, to.of, id, new(m))
		if !errors.Is(err, errUnlisted) {
			return data, err
		}
		work.Backoff(ctx, failures)
	}
	return nil, withOutcome(errUnlisted, NotHandled)
}
