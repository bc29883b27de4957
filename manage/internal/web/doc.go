// Package web routes the requests of the management API, decides who may make them, and writes the responses.
//
// A [Route] is one row of the API's table: a method, a pattern, the [Access] that it requires, its
// audit text and its handler. A read is a GET or a HEAD, and a change is any other method. The
// [Audience] of a request is what its token has proved. An [Endpoint] is a handler that returns a
// document or an error.
//
// The [Router] takes each request through these steps, and the first that refuses it answers:
//
//  1. It finds the routes of the path.
//  2. Unless the path is public, the [Guard] refuses a request without the token if all reads need
//     one, or if the host name may come from DNS rebinding. This precedes the 404, so that such a client
//     learns nothing about the node.
//  3. It chooses the route by the method, or answers 404 or 405.
//  4. The guard checks the route's access.
//  5. It calls the handler, and records a change that has succeeded in the audit log.
//
// Invariants:
//   - No handler runs before its route's access is checked, and no route exists without an access.
//   - Every change needs the full token, and has a bounded body.
//   - Every change but a call has an audit text.
//   - A handler never reads the token. It asks [AudienceOf], whose zero result may see the least.
//
// A Router and a Guard do not change once they are made, so the package has no lock of its own.
package web
