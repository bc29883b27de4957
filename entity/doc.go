// Package entity runs structs with methods as entities on a cluster. An entity has an ID and one owner, and
// runs one method at a time, so its state needs no lock.
//
// Declare a type and its operations once, call [Join] on every node, and then call the operations from any node:
//
//	var (
//		Wallets = entity.Stored[Wallet]("wallet")
//		Deposit = entity.Method(Wallets, "deposit", (*Wallet).Deposit)
//	)
//
//	ctx, err := entity.Join(ctx, node, entity.Sharding{}, Wallets)
//	balance, err := Deposit(entity.WithKey(ctx, paymentID), Wallets, "ann", 250)
//
// Arguments, results and errors are always encoded, so an entity behaves the same on one node as on many.
//
// # State
//
// A [Stored] type saves its whole state after each change, and an [EventSourced] type saves events. Both are
// durable: they reply only after the commit, and a method that returns an error changes nothing. An [InMemory]
// type stores nothing.
//
// A [Method] may change the state, and a [View] only reads it. Return an [Error] to reject a call. After a
// timeout, a call may still take effect, so give it a key with [WithKey] and repeat it. [OutcomeOf] tells the
// cases apart. Methods get their dependencies from [Provide] and [Get], and their caller from [WithCaller] and [Caller].
//
// # Transactions and indexes
//
// A [Transaction] is a method whose calls to other durable entities commit together with it, or not at all.
// It may run more than once, so it must have no outside effect. Outside a transaction, such a call needs a key
// from [Ctx.Key], because a crash can repeat it.
//
// [NewIndex] finds entities by their fields, and [Index.Unique] gives each key to at most one entity. An index
// changes in the same commit as its entity.
//
// # Messages, reminders and tasks
//
// [Op.SendDurable] stores a call and returns, and [Op.Remind] lets an entity call itself later. Both survive a
// crash, which the timers of [Op.After] do not. A message that keeps failing becomes a [DeadLetter]. A method
// sends with [Op.Send], which is as durable as its entity. Other code can use [Op.Tell] for a message that may be lost.
//
// A slow method holds up its entity. Declare slow or outside work with [NewTask], and begin it with [Start]: it
// is retried in the background, and its result arrives as a method call. [Request] does the same for a call to
// another entity. [NewLimit] bounds tasks across the cluster, and [NewStream] carries their partial output.
// For a process of several steps, use package workflow.
//
// # Watches and sockets
//
// [ViewOp.Watch] yields a view's result whenever it changes. Package gateway serves operations over HTTP and
// WebSockets. For sockets, [OnConnect] admits a client, [OnPresence] follows who is connected, and [Push] sends
// to those clients.
//
// # Which option applies where
//
//   - Any type: [Codec], and with sockets [BatchJoins].
//   - An [InMemory] type: [KeepOnMove] or [KeepTimers], and with those [StateName] and [Upcast].
//   - A durable type's data: [StateName], [Upcast], [Removed], [KeyTTL], [Expire], [Purge], [Changes], [KeepEvents], [StrictFind] and [UncheckedFind].
//   - A durable type's messages: [Backlog], [Attempts], [RetryFor] and [KeepDeadLetters].
//   - An [EventSourced] type: also [Event], [SnapshotEvery] and [StartsAtZero].
//   - A task or a workflow's step: [Attempts], [RetryFor], [Backoff], [Timeout], [Priority] and a [Limit].
//     A task also takes [Parallel] and [Codec], and a step [Interruptible] or [Uninterruptible].
//   - A stream: [Expire].
//
// Placement, passivation and buffers are not options of the declaration. Pass a [Sharding] to Join for those.
//
// # Tests
//
// A [Sandbox] runs entities in a unit test without a cluster. Package entitytest checks that a change to a type is
// safe to deploy, and package troupetest runs several nodes under faults.
package entity
