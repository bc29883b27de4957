// Package display converts the library's values to the forms in which the management API shows them.
//
// An excerpt is the start of a value as text, so that one large state or argument cannot fill a
// response. A URI names a member as scheme://cluster@host:port. An ID is arbitrary bytes, so a response
// has it as [ExactText] for people, and escaped for a query for programs.
//
// The package has no state, does no I/O, and does not decide who may see a value.
package display
