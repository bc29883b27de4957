// Package gateway serves entities and workflows over HTTP, with JSON bodies, server-sent events and
// WebSockets. Create an [API], add a route for each operation that clients may use, and serve the
// API as an http.Handler:
//
//	api := gateway.New(authorize)
//	gateway.Post(api, "/wallets/{id}/withdraw", Wallets, Withdraw, gateway.OnError(ErrNoFunds, 402))
//	gateway.Get(api, "/wallets/{id}", Wallets, Balance, gateway.Reauthorize())
//	_, err := entity.Join(ctx, n.Node, n.Sharding, Wallets, api)
//
// Any node can serve any request. The API describes its routes in an OpenAPI 3.1 document at
// /openapi.json, and package client calls them from Go.
//
// # Routes
//
//   - [Post], [Put], [Patch] and [Delete] call a method of an entity, with the body as its argument.
//   - [Get] reads a view, with the query as its argument. A client that accepts text/event-stream
//     also gets each later result.
//   - [List] returns the pages of an index, and [Query] the result of a read of your own tables.
//   - [Start] starts a run of a workflow, and [Run] also waits for its result. [Signal],
//     [SignalOrStart] and [Cancel] act on a run, and [Status] reads or follows it.
//   - [Stream] sends the chunks that a task or a run writes.
//   - [Socket] serves the methods, views and pushes of one entity on a WebSocket. The API then also
//     serves a JavaScript client at /troupe.mjs.
//
// A path's wildcard is the ID of the entity or run. Several wildcards are joined by entity.JoinID,
// and all routes of a type must have as many. [FromPath] makes one a part of the argument instead.
// Like http.ServeMux, these functions panic if a route is invalid or overlaps another. If the route
// waits for entity.Join, that returns an error instead, which lists all such routes.
//
// # Which options apply where
//
// An [Option] changes the one route that it is passed to:
//
//   - Every route takes [OnError], which sets the status of one of your errors. It also takes [Name],
//     [Summary] and [Security], which change only the OpenAPI document.
//   - Every route of one entity or run takes [FixedID] or [IDFrom], in place of a wildcard.
//   - Routes with an argument take [FromPath]. They and Socket take [Unchecked].
//   - Routes with a body, and Socket, take [AllowUnknownFields].
//   - Post, Put, Patch and Delete of a durable entity, and Run, take [IgnoreAsync].
//   - Get, Status, Stream and Socket need [Reauthorize] or [AuthorizeOnce], unless they admit everyone.
//   - Only Run takes [Wait].
//   - Only Socket takes [SocketsPerCaller] and [CallRate].
//
// Reauthorize, AuthorizeOnce, Wait, SocketsPerCaller and CallRate panic on any other route.
//
// The settings of all routes are fields of the API. Set them before it serves. [API.Timeout],
// [API.MaxBody], [API.MaxRequests] and [API.MaxStreams] are its limits, and [API.Stats] counts the
// requests that it has refused. [API.Title], [API.Version] and [API.Security] go into the OpenAPI
// document; see [BearerAuth], [HeaderAuth] and [CookieAuth].
//
// # Authorization
//
// The function given to [New] decides on each request before an entity starts. That of
// [Authenticated] also returns the caller, which methods read with entity.Caller. Return
// [ErrUnauthenticated] if the credentials are missing or invalid, [ErrForbidden] to refuse the
// request, and an error that wraps entity.ErrTemporary if the check itself has failed.
//
// A browser's writes and sockets from another origin are refused. To allow a site, call
// AddTrustedOrigin on [API.CrossOrigin]. The API adds no CORS headers to the responses of its routes,
// so use a middleware for those.
//
// # Arguments
//
// An argument is checked before it reaches the entity. Unknown fields and values of the wrong type
// are refused, and so is an argument whose method Validate() error fails. A tag such as
// jsonschema:"minLength=2,maxLength=80" constrains a field, and a type T with a method Enum() []T
// may have only those values. A field of a body is required unless it has omitempty or omitzero.
//
// # Errors and retries
//
// Errors are RFC 9457 problem documents. A 4xx status means that the request was refused, 503 that it
// was not handled, and 504 that its outcome is unknown: repeat it with the same Idempotency-Key
// header. A method's error gives 422. The client sees its text if it is an entity.Error constant or
// is listed in OnError. Otherwise the text goes to [API.Log].
package gateway
