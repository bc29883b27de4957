package workflow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
)

// sourceSilence is how long a sweep's source may take for one item.
const sourceSilence = 10 * time.Minute

var errSilence = fmt.Errorf("it has yielded nothing for %v: %w", sourceSilence, context.DeadlineExceeded)

// A sourceReader is one call of a sweep's source.
type sourceReader struct {
	items chan []byte
	ended chan struct{}
	err   error // nil at the end of the source

	cancel context.CancelCauseFunc
	taken  int
	since  int64        // when its first item was taken
	asked  atomic.Int64 // since when the source has been looking for its next item, or 0 once it has one
}

func (r *sourceReader) count(now int64) { r.taken, r.since = r.taken+1, cmp.Or(r.since, now) }

// spent reports whether the source should be called again, so that it holds no query or file open for hours.
func (r *sourceReader) spent(now int64) bool {
	return r.taken >= pageItems || r.taken > 0 && now >= r.since+pageTime.Microseconds()
}

// readSource calls a source. asked is when the page has begun to wait for its next item, perhaps in an earlier call.
func readSource(ctx context.Context, s *sweep, from checkpoint, asked int64) *sourceReader {
	ctx, cancel := context.WithCancelCause(ctx)
	r := &sourceReader{items: make(chan []byte), ended: make(chan struct{}), cancel: cancel}
	silence := time.AfterFunc(time.Until(timeOf(asked).Add(sourceSilence)), func() { cancel(errSilence) })
	send := func(item []byte) {
		silence.Stop()
		r.asked.Store(0)
		select {
		case r.items <- item:
			r.asked.Store(now())
			silence.Reset(sourceSilence)
		case <-ctx.Done():
		}
	}
	attempt := s.newAttempt(ctx, entity.TaskAttempt(ctx), work.Century)
	go attempt.Run(ctx, func(ctx context.Context) ([]byte, error) { return nil, s.read(ctx, from, send) }, func(_ []byte, err error) { //nolint:unparam // Run fixes the signature
		if ctx.Err() != nil { // a source that then ends without an error is not exhausted
			err = context.Cause(ctx)
		}
		if err != nil {
			r.err = fmt.Errorf("the source of %s: %w", s.name, persist.Portable(err, false))
		}
		silence.Stop()
		cancel(nil)
		close(r.ended)
	})
	return r
}

// newAttempt returns a part of the page's attempt, which has the sweep's key.
func (s *sweep) newAttempt(ctx context.Context, number int, timeout time.Duration) *work.Attempt {
	page := work.AttemptOf(ctx)
	return &work.Attempt{Key: s.key, Number: number, Timeout: timeout, Components: page.Components, Caller: page.Caller}
}

// read passes on the encoded items that follow a checkpoint.
func (s *sweep) read(ctx context.Context, from checkpoint, send func([]byte)) (err error) {
	after := s.item.New()
	if from.Taken > 0 {
		after, err = s.decodeItem(from.After)
	}
	if err != nil {
		return err
	}
	resuming := from.Taken > 0
	s.source(ctx, after, func(item any, failure error) bool {
		err = errors.Join(err, failure, ctx.Err())
		if err != nil {
			return false
		}
		var data []byte
		data, err = s.encodeItem(item)
		if resuming && bytes.Equal(digest(data), from.First) {
			err = entity.Permanent(errors.New("it has started again; it must resume after the item that it is given"))
		}
		resuming = false
		if err == nil {
			send(data)
		}
		return err == nil
	})
	return err
}

func (s *sweep) encodeItem(item any) ([]byte, error) {
	data, err := s.codec.Append(nil, item)
	switch {
	case codecwait.Is(err):
		return nil, err
	case len(data) > maxItemBytes:
		err = fmt.Errorf("%w: an item of %d bytes, limit %d", persist.ErrTooLarge, len(data), maxItemBytes)
	case reflect.ValueOf(item).Elem().IsZero():
		err = errors.New("an item is the zero value, which stands for the start; count from 1")
	}
	return data, entity.Permanent(err)
}

// decodeItem returns an error that stalls the run if a deployment has made a stored item unreadable.
func (s *sweep) decodeItem(data []byte) (any, error) {
	item := s.item.New()
	_, err := s.codec.Decode(data, item)
	if err != nil && !codecwait.Is(err) {
		err = &work.Panic{Value: fmt.Errorf("decode a stored item: %w", err)}
	}
	return item, err
}
