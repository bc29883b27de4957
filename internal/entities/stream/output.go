package stream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// An Appender calls the entity of a stream.
type Appender func(ctx context.Context, id string, b Batch) error

type appenderKey string

// AppenderOf returns where a node keeps the Appender of a stream that it has joined.
func AppenderOf(all work.Components, name string) *atomic.Pointer[Appender] {
	return all(appenderKey(name), func() any { return new(atomic.Pointer[Appender]) }).(*atomic.Pointer[Appender])
}

// An Output has the writers of one attempt.
type Output struct {
	Owner    *Owner
	ID, Step string
	Earlier  []string // the streams that earlier attempts have written
	// Open has the owner make this attempt the step's writer, and returns its token or [ErrReplaced]. It
	// can be repeated.
	Open func(ctx context.Context, name string) (int64, error)
	// Stuck gets the error of each call that is repeated, and then nil.
	Stuck func(id string, err error)

	attempt context.Context
	mu      sync.Mutex
	writers map[string]*writer
	closed  bool
}

type outputKey struct{}

// OutputOf returns the Output of an attempt's context, or nil.
func OutputOf(ctx context.Context) *Output {
	o, _ := ctx.Value(outputKey{}).(*Output)
	return o
}

// Without returns a context in which nothing can be written.
func Without(ctx context.Context) context.Context {
	return context.WithValue(ctx, outputKey{}, (*Output)(nil))
}

// Around returns a function that calls f with the Output, and then waits until its chunks are stored.
func (o *Output) Around(f func(context.Context) ([]byte, error)) func(context.Context) ([]byte, error) {
	return func(ctx context.Context) (_ []byte, err error) {
		o.attempt = ctx
		for _, name := range o.Earlier { // they need a reset even if f writes nothing
			o.writer(name)
		}
		defer func() {
			unstored := o.close()
			_, unencoded := errors.AsType[*codecwait.Unencoded](err)
			if unstored != nil && (err == nil || unencoded) {
				err = unstored
			}
		}()
		return f(context.WithValue(ctx, outputKey{}, o))
	}
}

// Write buffers an encoded chunk.
func (o *Output) Write(ctx context.Context, name string, chunk []byte) error {
	w := o.writer(name)
	if w == nil {
		return errClosed
	}
	return w.write(ctx, chunk)
}

// SwapTail replaces the part of a character that waits for the next chunk, and returns the earlier one.
func (o *Output) SwapTail(name string, next Tail) (earlier Tail) {
	if w := o.writer(name); w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		earlier, w.tail = w.tail, next
	}
	return earlier
}

// writer returns nil once the attempt has returned.
func (o *Output) writer(name string) *writer {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed || o.writers[name] != nil {
		return o.writers[name]
	}
	if o.writers == nil {
		o.writers = map[string]*writer{}
	}
	w := newWriter()
	o.writers[name] = w
	go func() {
		defer close(w.done)
		w.err = o.run(name, w)
	}()
	return w
}

func (o *Output) close() (err error) {
	o.mu.Lock()
	o.closed = true
	o.mu.Unlock()
	for _, w := range o.writers {
		err = cmp.Or(err, w.close())
	}
	return err
}

// run stores a writer's chunks. It briefly outlasts the attempt's context, to keep what an interrupted one has written.
func (o *Output) run(name string, w *writer) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	stop := context.AfterFunc(o.attempt, func() {
		defer cancel()
		wake.SleepUnless(ctx, o.Owner.Node.Done(), work.ReturnGrace/2)
	})
	defer stop()
	batch, id := Batch{Step: o.Step}, ID(o.Owner.Type, o.ID)
	err := o.insist(ctx, name, func() (err error) {
		batch.Token, err = o.Open(ctx, name)
		return err
	})
	if err != nil {
		return err
	}
	return w.flush(ctx, func(chunks [][]byte) error {
		send := AppenderOf(o.Owner.Node.Component, name).Load()
		if send == nil { // only an earlier version of the code has written to it
			return nil
		}
		batch.Number, batch.Chunks = batch.Number+1, chunks
		return o.insist(ctx, name, func() error { return (*send)(ctx, id, batch) })
	})
}

// insist repeats a call. Its only error that ends the retries of the step or task is ErrFull.
func (o *Output) insist(ctx context.Context, name string, call func() error) error {
	for delay := 2 * time.Millisecond; ; delay = min(delay*3/2, time.Second) {
		err := call()
		if err == nil || errors.Is(err, ErrFull) {
			o.Stuck(o.ID, nil)
			return err
		}
		failure := fmt.Errorf("store the chunks of stream %q: %s", name, err.Error())
		if errors.Is(err, ErrReplaced) || ctx.Err() != nil {
			o.Stuck(o.ID, nil)
			return failure
		}
		o.Stuck(o.ID, failure)
		wake.Sleep(ctx, delay)
	}
}
