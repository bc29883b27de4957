package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/coder/websocket"
)

// closeWithin is how long the close frame may take.
const closeWithin = time.Second

// A callFrame is what a socket sends.
type callFrame struct {
	ID      uint64          `json:"id"`
	Call    string          `json:"call"`
	Arg     json.RawMessage `json:"arg"`
	Key     string          `json:"key"`
	Repeat  bool            `json:"repeat,omitempty"`
	Chained bool            `json:"chained,omitempty"`

	Unordered bool      `json:"unordered,omitempty"`
	Inexact   []float64 `json:"inexact,omitempty"`
}

// A frame is what the gateway sends.
type frame struct {
	topic
	ID                     uint64
	Value, Result, Problem json.RawMessage
	Chains, Provisional    bool
	Views                  []string
}

// failureIn decodes a problem document that has come without an HTTP status.
func failureIn(document []byte) *failure {
	var problem struct{ Status int }
	_ = json.Unmarshal(document, &problem) // without a status it is still an error
	return failureOf(problem.Status, document)
}

// A link is one connection of a socket.
type link struct {
	drop      context.CancelCauseFunc
	conn      *websocket.Conn
	transport *socketTransport // beneath conn
	calls     chan []byte      // for the writer
	pongs     chan []byte
	ended     chan struct{}
	chains    bool // the gateway accepts chained calls; set before the link is open

	// These belong to the reader until ended is closed.
	opened time.Time
	cause  failure

	mu      sync.Mutex
	lastID  uint64
	answers map[uint64]chan frame
	largest int // of the calls that the writer has taken, in bytes
}

func newLink(drop context.CancelCauseFunc) *link {
	return &link{drop: drop, calls: make(chan []byte), pongs: make(chan []byte, 1), ended: make(chan struct{}), answers: map[uint64]chan frame{}}
}

// write sends frames until ctx ends, and then closes the connection. The reader notices a broken one.
func (l *link) write(ctx context.Context) {
	context.AfterFunc(ctx, func() { time.AfterFunc(closeWithin, func() { _ = l.transport.Close() }) })
	for {
		select {
		case text := <-l.calls:
			l.mu.Lock()
			l.largest = max(l.largest, len(text))
			l.mu.Unlock()
			_ = l.conn.Write(context.Background(), websocket.MessageText, text)
		case pong := <-l.pongs:
			_, _ = l.transport.out.Write(pong)
		case <-ctx.Done():
			l.transport.closing.Store(true)
			_ = l.conn.Close(websocket.StatusNormalClosure, "")
			return
		}
	}
}

// onPing leaves the pong to the writer, and tells the library not to send one. The library would stop reading until it
// has written the pong, and a gateway that is writing a large result does not read meanwhile.
func (l *link) onPing(_ context.Context, payload []byte) (libraryAnswers bool) {
	select {
	case <-l.pongs: // only the latest ping needs an answer
	default:
	}
	l.pongs <- pongFrame(payload)
	return false
}

// read returns when it has set the cause of the connection's end.
func (l *link) read(ctx context.Context, s *Socket) {
	for {
		var f frame
		_, text, err := l.conn.Read(context.Background()) // write ends it
		if err == nil {
			err = json.Unmarshal(text, &f)
		}
		switch {
		case err != nil:
			l.cause = *interrupted(ctx, cmp.Or(context.Cause(ctx), err))
			return
		case f.ID != 0:
			s.calls.setViews(f.Views)
			l.answer(f)
		case f.Problem != nil:
			l.cause = *failureIn(f.Problem)
			l.cause.temporary = mayReconnect(l.cause, !l.opened.IsZero())
			l.cause.provisional = f.Provisional
			return
		case f.Chains && l.opened.IsZero():
			l.chains = true
		case f.Reset && l.opened.IsZero():
			l.opened = time.Now()
			s.calls.setLink(l)
		}
		s.events.add(f)
	}
}

// mayReconnect reports whether another connection may not get the problem that has closed one.
func mayReconnect(f failure, wasOpen bool) bool {
	ofConnection := f.code == "unauthenticated" || f.code == "too-large"
	return f.temporary || f.status >= http.StatusInternalServerError || wasOpen && ofConnection
}

func (l *link) expect() (id uint64, answer <-chan frame) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastID++
	l.answers[l.lastID] = make(chan frame, 1)
	return l.lastID, l.answers[l.lastID]
}

func (l *link) forget(id uint64) chan<- frame {
	l.mu.Lock()
	defer l.mu.Unlock()
	answer := l.answers[id]
	delete(l.answers, id)
	return answer
}

func (l *link) answer(f frame) {
	waiter := l.forget(f.ID)
	if waiter != nil {
		waiter <- f
	}
}

// send passes a frame to the writer.
func (l *link) send(ctx context.Context, text []byte) *failure {
	select {
	case l.calls <- text:
		return nil
	case <-l.ended:
		return &failure{err: l.cause.err, temporary: true}
	case <-ctx.Done():
		return &failure{temporary: true}
	}
}

func (l *link) attempt(ctx context.Context, w *call, t turn, result any) *failure {
	id, answer := l.expect()
	defer l.forget(id)
	text, _ := json.Marshal(callFrame{id, w.method, w.body, w.key, !w.unsettled.IsZero(), t.chained, t.unordered, w.inexact}) // the body is valid
	unsent := l.send(ctx, text)
	w.socket.calls.written()
	if unsent != nil {
		return unsent
	}
	select {
	case f := <-answer:
		return l.conclude(w, f, result)
	case <-ctx.Done():
		return interrupted(ctx, ctx.Err())
	case <-l.ended:
	}
	if len(answer) > 0 {
		return l.conclude(w, <-answer, result)
	}
	return l.unanswered(len(text))
}

// unanswered returns the failure of a call of some size whose connection has ended.
func (l *link) unanswered(size int) *failure {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.cause
	f.effect = possible
	f.temporary = f.temporary || f.provisional // the socket reconnects after either
	if f.code == "too-large" {                 // the gateway has answered all before that frame, and read none after it
		f.effect, f.temporary = none, size < l.largest
	}
	return &f
}

func (l *link) conclude(w *call, answer frame, result any) *failure {
	if answer.Problem == nil {
		return decodeResult(answer.Result, result)
	}
	f := failureIn(answer.Problem)
	if f.code == "unauthenticated" && !w.renewed {
		w.renewed, f.temporary = true, true
		l.drop(ErrUnauthenticated)
	}
	return f
}

func decodeResult(data []byte, result any) *failure {
	if err := json.Unmarshal(data, result); err != nil {
		return &failure{err: fmt.Errorf("the result cannot be decoded: %w", err), effect: possible}
	}
	return nil
}
