package entity

import (
	"github.com/troupe-go/troupe/entity/internal/callers"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/erased"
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
	(*definition)(t).onConnect(erased.TypeFor[U](), f != nil, func(state any, call *spec.Handle) error {
		caller, _ := Caller[U](Ctx{call})
		return f(state.(*S), Ctx{call}, caller)
	})
}

//go:noinline
func (t *definition) onConnect(caller erased.Type, hasFunction bool, f func(any, *spec.Handle) error) {
	revealType(t).OnConnect(caller, hasFunction, f)
}

// OnPresence declares a function that gets the caller of each of an entity's connections, oldest first. One without
// a caller of type U is listed as the zero U. It runs like a method without a caller, after the list has changed and
// when an entity with connections starts. Several changes may give one run, and a run may repeat the last list.
//
// A new connection waits until f has succeeded with it. After an error or a panic, f is repeated with fewer new
// connections. If it fails with one and succeeds without it, that one is refused with the error.
// For a durable type it also runs when crashes have ended all connections, so a stored "online" does not stay true.
//
// Call OnPresence before the first Join, such as in an init function.
func OnPresence[S any, U Identity](t *Type[S], f func(s *S, c Ctx, present []U) error) {
	caller := erased.TypeFor[U]()
	(*definition)(t).onPresence(caller, f != nil, func(state any, call *spec.Handle, list [][]byte) error {
		present := make([]U, len(list))
		for i, encoded := range list {
			ok, _ := callers.Decode(encoded, caller, &present[i]) // one connection must not fail the others
			if !ok {
				present[i] = *new(U)
			}
		}
		return f(state.(*S), Ctx{call}, present)
	})
}

//go:noinline
func (t *definition) onPresence(caller erased.Type, hasFunction bool, f func(any, *spec.Handle, [][]byte) error) {
	revealType(t).OnPresence(caller, hasFunction, f)
}

// BatchJoins lets many new connections share one run of the function of [OnPresence]. Use it for
// entities that hundreds of clients join at once. Without it, a type that also has [OnConnect] runs
// the presence function once for each new connection, so the cost of joining grows with the list.
//
// The function of OnConnect still runs for one connection at a time, but the presence function may
// not have had the connections that were admitted just before. To limit the number of seats, count
// them in OnConnect itself, or use [Ctx.Connections].
func BatchJoins() Option { return func(o *settings) { o.BatchJoins = true } }

// Session identifies the client whose connection the function of [OnConnect] decides on. Each call
// of connect in JavaScript, or of client.Open in Go, begins a session with a random ID, which all
// its connections share. resumed is false for a new login. It is true if the client reconnects, or
// if an open connection is admitted again after a crash.
//
// To keep a tab that wakes up from replacing a newer login, store the ID of each caller's latest
// session, and refuse a resumed session with another ID. The client chooses both results, so they
// are no credentials. They are "" and false outside OnConnect, and for a connection without a
// session, such as that of [PushOp.Listen].
//
//go:noinline
func (c Ctx) Session() (id string, resumed bool) {
	if s := revealCall(c).Session; s != nil {
		return s.ID, s.Resumed
	}
	return "", false
}

// A ConnectionID identifies one connection in the cluster. It stays the same when the entity moves
// or crashes, and can be stored.
type ConnectionID string

// Connection returns the socket that has called this method, or the connection that [OnConnect] decides on. Otherwise it is empty.
//
//go:noinline
func (c Ctx) Connection() ConnectionID { return ConnectionID(revealCall(c).Message.Socket) }

// Connections returns the entity's admitted connections, oldest first. In the function of [OnPresence], they
// correspond to its list.
//
//go:noinline
func (c Ctx) Connections() []ConnectionID {
	keys := revealCall(c).Connections()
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
func (c Ctx) Disconnect(id ConnectionID, reason error) { revealCall(c).Disconnect(string(id), reason) }

// DisconnectCaller is [Ctx.Disconnect] for all connections of the caller with a name; see [Identity]. In the function of
// [OnConnect] it closes only those that were admitted before, so a second login can replace the first.
//
//go:noinline
func (c Ctx) DisconnectCaller(name string, reason error) {
	revealCall(c).DisconnectCaller(name, reason)
}
