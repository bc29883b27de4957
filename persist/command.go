package persist

import (
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/store/driver"
)

// A Command identifies the message being handled. With the zero Command, only redeliveries are
// deduplicated.
type Command struct {
	// Key is the caller's idempotency key. Its scope is one entity. The default for a durable
	// message is its deliver.Key.
	Key string
	// Alias, if set, is another spelling of Key. The command is a duplicate of one that had either.
	Alias string
	// Name and Payload must be the same whenever Key is, or the reply is [ErrKeyReused]. If both
	// are unset, a durable message is compared as a whole.
	Name    string
	Payload []byte
	// Variants, if set, is called when the key was used with another Name or Payload. It passes to
	// match what other versions of the program would send for this command, until that returns true.
	Variants func(match func(name string, payload []byte) bool) error
	// Transient marks a message that must not outlive this incarnation, such as a timer's.
	Transient bool
	// OneWay marks a message whose error nobody would see. It is repeated while the codec is unavailable.
	OneWay bool
	// Answer, if set for a durable message, turns the handler's result or error into a message that
	// is part of the same commit. Only panics and temporary errors are then retried.
	Answer func(reply []byte, err error) driver.Message
	// Comparer, if set, recognizes a repeat whose Payload has other bytes, as with encryption.
	Comparer Comparer
}

// A Comparer reports whether two commands with one key are the same.
type Comparer interface {
	// Fingerprint returns what to store with the command's result.
	Fingerprint() ([]byte, error)
	// Matches reports whether a stored fingerprint is that of the same command.
	Matches(fingerprint []byte) (bool, error)
}

func (c Command) erase() engine.Command {
	return engine.Command{
		Key: c.Key, Alias: c.Alias, Name: c.Name, Payload: c.Payload, Variants: c.Variants,
		Transient: c.Transient, OneWay: c.OneWay, Answer: c.Answer, Comparer: c.Comparer,
	}
}

// A request implements [engine.Handler].
type request[M, S any] struct {
	of      *Entity[M, S]
	handler func(*Tx[S]) ([]byte, error)
	reply   func([]byte, error) // may be nil
	message actorhook.Deferred[M]
}

func (*request[M, S]) Begin() error { return nil }
func (*request[M, S]) Delayed()     {}
func (*request[M, S]) End()         {}

func (r *request[M, S]) Run(tx *engine.Tx) ([]byte, error) {
	return r.handler(&Tx[S]{r.of.State(), tx})
}

func (r *request[M, S]) Defer() (_ engine.Message, err error) {
	r.message, err = actorhook.Defer(r.of.actor)
	return &r.message, err
}

func (r *request[M, S]) Reply(data []byte, err error) {
	if r.reply != nil {
		r.reply(data, err)
	}
}
