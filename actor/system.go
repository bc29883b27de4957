package actor

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
)

// Config of a System. The zero value works.
type Config struct {
	// Name is logged with each line; empty for none.
	Name string
	// Log receives failures; default slog.Default().
	Log *slog.Logger
	// Mailbox is the bound of a mailbox that has no option of its own, in messages; default 100,000.
	Mailbox int
	// DeadLetter is called for each dead letter, on the goroutine that found it; it must not block. nil: they are only counted.
	DeadLetter func(DeadLetter)
	// Roundtrip, a switch for tests, replaces each message that a local actor is told by what it returns, or makes Tell
	// return its error; package wire encodes and decodes there. It must return a value of the actor's message type.
	Roundtrip func(m any) (any, error)
	// Shut reports whether actors must pause. It is called before each batch of messages and must
	// be fast. Once it returns true, Gate decides when they resume. If nil, actors never pause.
	Shut func() bool
	// Gate is called before each timer fires, on a goroutine of its own, and may block: the timer fires when it returns true,
	// and never if it returns false. nil: timers are not held.
	Gate func() bool
	// Seed of the jitter in restart delays; zero draws one.
	Seed uint64
}

// System owns the actors of one node, and the workers that run them.
type System struct {
	bridge //lint:ignore U1000 extension.Open uses it

	// These never change.
	runtime   *cell.Runtime
	log       *slog.Logger
	mailbox   int                    // the default limit
	roundtrip func(any) (any, error) // may be nil

	callPromises any // the *promisePool[[]byte], which each call of an entity needs

	requeued  requeuedMessages
	letters   deadLetters
	failures  failureLog
	anonymous atomic.Uint64 // counts the generated names
	types     syncmap.Map   // has one value of each type; see shared

	mu     sync.Mutex // guards random
	random *rand.Rand
}

func systemOf(c *cell.Core) *System { return c.Runtime().System.(*System) }

// NewSystem makes a system without actors. Stop it to end its goroutines.
func NewSystem(cfg Config) *System {
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	if cfg.Name != "" {
		cfg.Log = cfg.Log.With("system", cfg.Name)
	}
	if cfg.Mailbox <= 0 {
		cfg.Mailbox = 100_000
	}
	if cfg.Seed == 0 {
		cfg.Seed = rand.Uint64()
	}
	s := &System{
		log:       cfg.Log,
		mailbox:   cfg.Mailbox,
		roundtrip: cfg.Roundtrip,
		letters:   deadLetters{notify: cfg.DeadLetter},
		random:    rand.New(rand.NewPCG(cfg.Seed, cfg.Seed)),
	}
	s.callPromises = &promisePool[[]byte]{sys: s}
	s.runtime = cell.NewRuntime(s, cell.NewGate(cfg.Shut, cfg.Gate))
	return s
}

// Home lets a System be a Host.
func (s *System) Home() Home { return Home{s.runtime.Root()} }

// DeadLetters returns the number of dead letters so far, by reason.
func (s *System) DeadLetters() map[Reason]uint64 { return s.letters.snapshot() }

// Drop makes a message a dead letter: it is counted and published, and a request in it fails with ErrNoReply. It is
// for packages that accept messages for actors and cannot hand them over.
func (s *System) Drop(l DeadLetter) { s.drop(l, ErrNoReply) }

func (s *System) drop(l DeadLetter, err error) {
	s.letters.add(l)
	failRequest(l.Message, err)
}

// drop makes a cell's message a dead letter, and fails an ask in it with err.
func drop(c *cell.Core, m any, reason Reason, err error) {
	systemOf(c).drop(DeadLetter{pathOf(c), m, reason}, err)
}

// Stop ends all actors, children before their parents, and returns when they and all goroutines of the system have ended.
// No actor can be spawned afterwards. If ctx ends first, Stop returns its error with the names of the remaining actors,
// which go on stopping. It may then be called again, to wait once more. An actor must not call it.
func (s *System) Stop(ctx context.Context) error {
	defer s.failures.flush()
	done := s.runtime.Stop()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("actor: stop: %s: %w", s.runtime.Blockers(), ctx.Err())
	}
}

// jitter returns a random number in [0, 1).
func (s *System) jitter() float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.random.Float64()
}
