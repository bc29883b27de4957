// Package actor (low-level) runs local actors, which own their state and handle one message at a time.
//
// Applications use [Spawn], [Ref], [Ask], [Reply], [Ctx], [Loop], [Watch] and the options. [NewCell],
// [NewRef] and the types around them are for code that starts actors or routes their messages itself.
//
// # Order
//
// Messages from one sender to one actor are handled in order. Timer ticks, termination notices and
// results of [Ctx.Go] use the same queue, so a termination notice follows all that the stopped
// actor sent. Unstashed messages precede the queue. A local message is shared with its sender, not
// copied.
//
// # Backpressure
//
// Tell never blocks: a full or closed mailbox refuses the message. TellWait waits for capacity. An
// actor's own ticks, notices and results are never refused. A blocked handler occupies one worker
// and delays no other actor. The exception is a node that uses TCP, where others may rarely wait
// a few milliseconds for it, and about 20 ms once a minute. An actor yields after 64 messages.
//
// # Concurrency
//
// An actor's Start, handlers and cleanup functions never overlap, and each sees the writes of the
// previous one. Ref, Reply, Cell and System are safe for concurrent use. An idle actor has no
// goroutine, timer or mailbox memory.
//
// # Lifecycle
//
// An actor stops when it stops itself, fails without a restart, or is stopped by its parent or
// owner. In order: its context is cancelled and its timers stop; its children stop; its Go
// functions return; its cleanup functions run in reverse order; unprocessed messages become dead
// letters, and asks among them fail with [ErrNoReply]; its name is released; watchers are notified.
// A restart goes as far as cleanup and then runs Start again, with the same Ref and mailbox.
package actor
