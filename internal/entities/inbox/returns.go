package inbox

import (
	"context"
	"crypto/rand"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

// lateCommit is how long after a dead letter with a higher ID another one may still appear.
const lateCommit = 3 * storeTimeout

// returns answers the requests among the cluster's dead letters, whichever node has given them up.
// It stores the answer and then deletes the dead letter. The sender drops a second answer.
type returns struct {
	service *Service
	answer  atomic.Pointer[func(store.Message) (_ store.Message, ok bool)]
	busy    atomic.Bool

	after, next int64 // IDs: where sweeps begin, and where they will once lateCommit has passed
	since       time.Time
}

// AnswerDeadLetters sets the function that returns the answer to a dead letter, if it needs one.
func (s *Service) AnswerDeadLetters(answer func(store.Message) (_ store.Message, ok bool)) {
	s.returns.answer.Store(&answer)
}

// isRequest reports whether a sweep, perhaps of another node, replaces a dead letter.
func isRequest(dead *store.Message) bool { return RequestID(dead.Data) != "" }

// RequestPrefix starts the method of a request. It is stored.
const RequestPrefix = "troupe.request:"

// An entityCall is the start of an entity.Message.
type entityCall struct {
	Method string
	Arg    []byte
}

var entityCalls = wire.MustProtocol[entityCall](wire.Message("call", entityCall{}))

// RequestID returns the entity.TaskID of the request in a stored message's Data, or "".
func RequestID(data []byte) string {
	call, err := entityCalls.Decode(data, nil)
	if err != nil || !strings.HasPrefix(call.Method, RequestPrefix) {
		return ""
	}
	var r struct { // the start of a work.Request
		ID string `cbor:"1,keyasint"`
	}
	if err := cbor.Unmarshal(call.Arg, &r); err != nil {
		return ""
	}
	return r.ID
}

// request starts a sweep, unless one is running.
func (r *returns) request() {
	if answer := r.answer.Load(); answer != nil && r.busy.CompareAndSwap(false, true) {
		go func() {
			defer r.busy.Store(false)
			if last, err := r.sweep(*answer); err == nil && time.Since(r.since) > lateCommit { // an error is logged
				r.after, r.next, r.since = r.next, last, time.Now()
			}
		}()
	}
}

func (r *returns) sweep(answer func(store.Message) (store.Message, bool)) (last int64, err error) {
	s := r.service
	for last = r.after; ; {
		var page []store.Message
		if err := s.request("read dead letters", func(ctx context.Context) (err error) {
			page, err = s.db.DeadLetters(ctx, s.cluster, last, store.MaxPage)
			return err
		}); err != nil || len(page) == 0 {
			return last, err
		}
		for _, dead := range page {
			if m, ok := answer(dead); ok {
				if err := r.replace(dead, m); err != nil {
					return last, err
				}
			}
			last = dead.ID
		}
	}
}

func (r *returns) replace(dead, answer store.Message) error {
	s := r.service
	return s.request("answer a dead letter", func(ctx context.Context) error {
		err := s.db.Enqueue(ctx, store.MessageBatch{
			Ring: store.Ring{Cluster: s.cluster, Type: answer.Type}, Writer: rand.Text(), Number: 1,
			Limit: store.Backlog{Messages: math.MaxInt32, Bytes: math.MaxInt32}, Messages: []store.Message{answer},
		})
		if err == nil {
			s.Committed("", "", store.Mail{Outbox: []store.Message{answer}})
			_, err = s.db.RemoveDeadLetter(ctx, s.cluster, dead.ID, false, now())
			s.scanner.recount.Store(true)
		}
		return err
	})
}
