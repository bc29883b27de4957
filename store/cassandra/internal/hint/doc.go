// Package hint keeps the Cassandra store's indexes, with which it finds things across entities.
//
// A transaction covers one partition, so an index cannot change together with an entity. A [Hint] is an
// index entry that only points into an entity's partition, where the reader checks it. A [Class] is one sorted
// index of hints, such as that of the ready messages. A [Lane] is one partition of a class, and a scan merges
// all of them. A [Generation] is a set of lanes that open and close together. A class's [Directory] lists its
// generations.
//
// Each deleted hint leaves a tombstone that scans must pass. So the store's collector replaces a generation
// that is full, or worn by deletions:
//
//	open      takes new hints; only the last generation is open
//	full      takes no more, and is still read
//	draining  its live hints are being moved to open lanes
//	retired   new scans skip it
//	erased    its partitions are deleted, and the directory forgets it
//
// A generation may skip a stage, but never goes back. Timers leave a lane in order, so the timed class
// also has a floor, below which no hint is needed and scans do not read, and a barrier, below which no new
// hint may be written. The collector raises the barrier, moves the hints below it, and then raises the floor.
//
// Invariants:
//   - A hint is written before the transaction that makes it true, and deleted after the one that ends
//     that. So it may be false or a duplicate, but none is missing.
//   - A deletion of a hint wins against its insertion, whatever the clocks.
//   - A writer relies on a [View] of a directory for [LaneLease]. If its write took longer, it checks the
//     directory again. The collector waits longer than that before it drains a lane.
//
// A View is never changed. [Usage] has the package's only mutex, and does not wait while it holds it.
package hint
