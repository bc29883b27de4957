// Package sweep calls a function for each item of a source that may have millions.
//
// To its run, a sweep is a few ordinary steps. The first fixes the idempotency key, and each later
// one is a page that works through the items and stores checkpoints meanwhile. This file performs
// those steps and reads the source, page.go decides what a page does, and runner.go carries that
// out.
//
// A checkpoint has the position in the source together with all unfinished items before it. A crash
// therefore loses no item, and repeats only the work since the last checkpoint, with the same keys.
//
// # Sweeps and schedules
//
//   - A request to retry or skip an item is a mark on its stored entry. The page gets the marks in
//     the answer to a checkpoint, so it alone changes items and counts.
//   - The failures are in memory, in the entity, the execution and the page, so a run keeps at most
//     24 MiB of them. A page starts nothing while its checkpoint commits.
//   - A schedule catches up by setting its next reminder in the past. Under NoOverlap it reads the
//     runs' status, and holds no lock that a crash could leave behind.
package sweep
