// Package running has one run of an entity's method, from the start of the application's function
// to its reply.
//
// # Terms
//
//   - A [Call] is that run, as the runtime sees it. If the engine repeats a command, each attempt
//     has a new Call.
//   - A [Ctx] is the same run as the application sees it. It implements entity.Ctx.
//   - A [Site] has what all calls of one type on one node share.
//   - A nested call is one that the method makes to another entity.
//   - A direct call is a workflow's call that is made inside a transaction of the run's entity, in
//     place of a stored request. It saves commits, but the callee must see no difference.
//
// # States
//
// A call is running until the application's function returns, and has ended from then on.
// [Call.Guard] makes that transition. An ended call accepts no more changes: its context is
// cancelled, and a late use of its Ctx is logged and dropped. Only [Call.Reset] leads back.
//
// A method changes nothing outside its state at once. It collects its changes in three places, and
// a failure discards all of them:
//
//  1. Tx has what is stored: events, messages and reminders. An in-memory entity has no Tx.
//  2. [Call.OnSuccess] has changes to the entity in memory, such as its timers. They apply before
//     its next message.
//  3. OnCommit has effects that others can see, such as pushes. They wait until the commit is
//     durable.
//
// # Locking
//
// The entity's actor runs the method, and owns the Call. But the method may start goroutines that
// use its Ctx as a context, and make nested calls. One mutex, that of the call's lifetime, guards
// all that those can change: whether the call has ended, its context, its effects, its keys,
// Message.Nonce, and additions to Tx. Their failures, and the two unexported flags of Direct, are
// atomic. All other fields belong to the actor.
package running
