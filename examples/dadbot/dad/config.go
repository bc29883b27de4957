package dad

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/examples/dadbot/audit"
)

// Config configures the Dads of one node. The zero value works.
type Config struct {
	Node     string                      // the node's name, which appears in his jokes
	Quiet    time.Duration               // how long a chat must be quiet before he thinks; default 2.5 s
	Think    time.Duration               // how long the default generator takes; default 2 s
	Generate Generator                   // makes his jokes; the default picks a pun that fits the batch
	Pun      func(n int) (string, error) // if set, the default generator returns these in order, from 0
	Record   audit.Recorder              // receives the audit events; optional
	HandOver bool                        // pass the transcript to his successor in a graceful move

	// Notebook, if set, opens the storage that a Dad shares with his predecessors.
	Notebook func(c *actor.Ctx[Msg]) (Notebook, error)
}

// The defaults of Config.
const (
	DefaultQuiet = 2500 * time.Millisecond
	DefaultThink = 2 * time.Second
)

// A Generator makes one joke about a batch of messages, for example with a language model. told has the
// jokes in Dad's transcript, oldest first. It runs beside the actor, and for several chats at once. ctx ends
// when Dad stops or moves, and a minute after Config.Think. After an error, it gets the messages again.
type Generator func(ctx context.Context, batch []Said, told []string) (string, error)

// A Notebook stores what must survive a crash. It refuses the writes of a Dad who has been replaced.
type Notebook interface {
	// Read returns what was last written, or the zero Notes.
	Read(ctx context.Context) (Notes, error)
	// Write replaces that. After an error, the outcome is unknown.
	Write(ctx context.Context, n Notes) error
}

// Notes are written before each joke.
type Notes struct {
	Puns int `json:"puns"` // no pun from this number on has been told
}

// Style selects one of the two implementations, which behave alike.
type Style string

// The styles.
const (
	StateMachine Style = "states"
	PlainLoop    Style = "loop"
)

// Start returns Dad in a style.
func (d Config) Start(s Style) (actor.Start[Msg], error) {
	switch s {
	case StateMachine:
		return d.States(), nil
	case PlainLoop:
		return d.Loop(), nil
	default:
		return nil, fmt.Errorf("style %q is unknown: use %s or %s", s, StateMachine, PlainLoop)
	}
}
