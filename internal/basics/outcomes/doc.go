// Package outcomes records the count, outcome and duration of a node's routes, methods, steps, tasks and runs. The
// metrics, the dashboard's charts and the problems about failing or slow work are all derived from that record.
//
// The work itself only adds to counters. One goroutine moves them into the history every two seconds.
//
// # Design decisions
//
// Package internal/basics/outcomes has one series for each route, method, step, task and workflow.
// Metrics read its totals, charts read its minutes, and the rules in problems.go read its latest
// intervals of ten seconds.
//
//   - A method is recorded on its entity's node, so one faulty node stands out, and stored messages
//     count too. The caller's node adds only the calls that get no answer. Recording everything at
//     the caller would spread one node's failures over all nodes.
//   - A success is one atomic addition. Reading the clock costs more, so a busy method times only a
//     weighted sample.
//   - The rules skip intervals without work. A fixed window would never hold enough calls of a rare
//     method.
//   - Each node judges its own record, so /why and the alerts need no other node. The cost is that
//     rare work on many nodes is reported later.
//   - When a member leaves, three others gather the cluster's charts and busiest rows, and keep
//     them. A later reading takes the larger tally of each minute, so nothing counts twice. Storing
//     the history would add writes, and fail during the outages that it should show.
//   - manage/internal/web/redact.go hides the texts of errors when a response is written, so one
//     rule covers the reports of all members.
//   - Other detectors remain for work that has no outcome yet: hanging attempts, overdue commits
//     and pending retries. So does the one for a crowded entity, whose calls can be a small share
//     of its methods' calls.
package outcomes
