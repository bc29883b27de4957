package askstate

import "sync/atomic"

// A Monitor is the state of a managed cell that other goroutines read and set without its lock.
type Monitor struct {
	Flags atomic.Uint32
	Asks  atomic.Uint32 // pending asks below AskEnded; a wrapping count of ended ones above
}

// The bits of Monitor.Flags.
const (
	FlagDraining    = 1 << iota
	FlagWatched     // Busy was called: the next message records its own start time
	FlagAskable     // a message may contain a Reply; kept here because senders write near Cell.kind
	FlagBegunBefore // a handler has had the current ask before
)

// AskEnded is what an ended ask adds to Monitor.Asks.
const AskEnded = 1 << 22
