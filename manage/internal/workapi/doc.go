// Package workapi has the management API's handlers for background work: workflows and their runs, tasks,
// limits and projections.
//
// A run is one execution of a workflow. A marker is the small record that lists a run under its status.
// A revision identifies the state of a run that an operator has seen, so that a change is refused if the
// run has moved on. A workflow is undeclared if no member's code has it, and retired once a node has
// joined it nevertheless, to read or end its stored runs. Payloads are the inputs, results and arguments
// of runs and tasks.
//
// The package has no state and no lock. The router has checked each request's access before a handler runs.
//
// Invariants:
//   - Payloads are shown only to a client with the token.
//   - A request reads a bounded number of runs, or reads for a bounded time, and then returns a cursor.
//   - A route that selects runs or keys refuses the fields that it does not know.
package workapi
