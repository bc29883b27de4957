// Package overload gives a service with default settings more work than it can do, through its public API. It checks
// that the service stays useful and recovers, and that a burst which only needs patience is served without an error.
//
// Most tests run in virtual time, on a model of a small database. Their callers arrive at a fixed rate, whether or
// not earlier calls have ended. The tests of memory run real processes on SQLite.
package overload
