// Package evict decides which of the live items of a bounded set has to go when
// there are too many.
//
// Use of an item is not reported: whoever holds the items counts it where it
// happens, at the price of a few bits per item, and a policy looks there when it
// chooses. So a policy costs nothing while items are used, a few words per item
// while they live, and a bounded number of looks per choice. It is not safe for
// concurrent use; all it does follows from its calls and what it sees there.
//
// # The policies
//
//   - LRU and LFU are heaps whose keys may be stale. Use only raises a key, so an entry that is
//     still the smallest after a refresh is the true minimum.
//   - S3-FIFO (Yang et al., SOSP 2023) has two queues and a table with the hashes of evicted IDs.
//   - LFU ages its keys by counting from that of the last evicted entry (Arlitt et al. 2000). LFU
//     ages quickly when the limit is small and many new entities arrive. LRU moves an entity that
//     refuses eviction to the back; otherwise one long call would hide all idle entities.
//   - A pool is the same limiter over entities of several types. It has its own lock and policy,
//     and its own half of the entity's counter, so that the two limiters do not reset each other's
//     counts. The type's limiter is asked first, and a victim is removed from both, so one start
//     evicts one entity and not two.
//
// There are other designs. Cache libraries such as otter and ristretto own their values, drop them
// on their own goroutines, and pass each use through a buffer. An entity stops itself, later, or
// not at all while it is busy, and their policies are not available separately. W-TinyLFU does as
// well as S3-FIFO on traces with scans, but adds a sketch, a window and a tuning loop. An exact LRU
// list needs a lock for each message. One limiter for all types would need fewer locks, but would
// be declared apart from the types, once for each node, and would include types that have no limit.
//
// The policy needs eleven words for each entity with a limit or a pool, 21 with both, and none
// otherwise. The limit can be exceeded while entities are busy or slow to stop.
package evict
