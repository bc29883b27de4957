// Package dad is DadBot himself. Every chat has its own Dad, who waits until it is quiet, and then makes
// one joke about all that was said. The slow [Generator] runs beside his actor, and its result comes
// back as a message.
//
// Read states.go for Dad as a state machine, loop.go for a sequential loop, or durable.go for an
// event-sourced entity.
//
// In memory, every message is in exactly one joke of his, or is left to his successor. A crash just
// after a joke can cause a second one about the same messages. A node that leaves waits, while it can,
// for the jokes about what was said through it. No pun is repeated after a move, nor, with a [Notebook],
// after a crash or a passivation.
package dad

import (
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/wire"
)

// A Msg is what a Dad understands.
//
//sumtype:decl
type Msg interface{ dadMsg() }

type (
	// Said is a message of the chat.
	Said struct {
		ID   string    `json:"id"`
		From string    `json:"from"`
		Text string    `json:"text"`
		Via  string    `json:"via"` // the node that took it
		At   time.Time `json:"at"`  // when that node took it; strictly increasing there
	}
	// Recall asks for what he remembers.
	Recall struct {
		Reply actor.Reply[Memory] `json:"-"`
	}

	// Told passes a predecessor's [Notes] on, if he has no notebook.
	Told struct {
		Puns int `json:"puns"`
	}

	// transcript passes what a Dad remembers to his successor after a graceful move.
	transcript struct {
		Lines []Line   `json:"lines"`
		Open  []string `json:"open"` // IDs of the messages that are in no joke yet
	}

	quiet   struct{} // nobody has said anything for a while
	thought struct{} // a durable Dad's joke is overdue

	// The results of the generator.
	jokeReady struct {
		batch batch
		text  string
	}
	jokeFailed  struct{ batch batch }
	interrupted struct{} // Dad is stopping or moving
)

func (Said) dadMsg()        {}
func (Recall) dadMsg()      {}
func (Told) dadMsg()        {}
func (transcript) dadMsg()  {}
func (quiet) dadMsg()       {}
func (thought) dadMsg()     {}
func (jokeReady) dadMsg()   {}
func (jokeFailed) dadMsg()  {}
func (interrupted) dadMsg() {}

// WithReply makes Recall a request that is answered with a [Memory].
func (m Recall) WithReply(r actor.Reply[Memory]) Msg { m.Reply = r; return m }

// Protocol names the messages that travel between nodes.
var Protocol = wire.MustProtocol[Msg](
	wire.Message("dad.said", Said{}),
	wire.Request[Msg, Memory]("dad.recall", Recall{}),
	wire.Message("dad.told", Told{}),
	wire.Message("dad.transcript", transcript{}),
)

// Stored names the messages and reminders that are stored for a durable Dad.
var Stored = wire.MustProtocol[Msg](
	wire.Message("dad.said", Said{}),
	wire.Message("dad.quiet", quiet{}),
	wire.Message("dad.thought", thought{}),
)

// Memory is what a Dad remembers: the last messages and jokes, at
// most MaxLines and MaxMemory bytes of them.
type Memory struct {
	Node  string `json:"node"` // where he lives
	Lines []Line `json:"lines"`
}

// What is reserved for jokes, so that nobody's message can be taken for one.
const (
	Bot    = "DadBot" // who a joke is from
	JokeID = "joke:"  // how its id begins; the id of the first message follows
)

// Line is one message or joke, in the order in which he heard or told them.
type Line struct {
	At    time.Time `json:"at"`
	ID    string    `json:"id"`
	From  string    `json:"from"`
	Text  string    `json:"text"`
	Via   string    `json:"via"`
	Batch []string  `json:"batch,omitempty"` // of a joke: the ids that it is about
}
