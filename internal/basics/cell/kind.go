package cell

// A Kind is what the cells with one message type and the same options share. It does not change once
// a cell has it.
type Kind struct {
	Runtime *Runtime
	Typed   Typed
	// Controls is not used in this package. With it, an actor.Ctx finds its typed part without naming
	// that type, which every package that has a Ctx would otherwise compile.
	Controls any

	Gate    *Gate // pauses these cells and their descendants, in addition to the runtime's; it may be nil
	Mailbox int   // the limit of Core.Waiting
	Stash   int   // the limit of stashed messages
	Restart RestartPolicy
}

// Typed is how a core calls its typed part. One value serves all cells of a message type, and finds
// each in Core.Handle. That spares every cell a second interface value.
type Typed interface {
	// Run does the next step of the cell's phase on its runner. It reports whether the cell has more
	// to do, and otherwise has given up the role of the runner.
	Run(*Core) (again bool)
	// HasMessagesLocked reports whether a message is left to handle. No other goroutine is the runner.
	HasMessagesLocked(*Core) bool
	// IncarnationLocked returns the current incarnation.
	IncarnationLocked(*Core) *Incarnation
	// WakeLoopLocked wakes the goroutine of a cell in the phase Looping, without blocking.
	WakeLoopLocked(*Core)
	// Address returns the name under which a managed cell gets its messages, such as the type and the ID
	// of an entity. It is empty if the messages are sent to the cell itself.
	Address(*Core) string
}
