package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/coder/websocket"

	"github.com/troupe-go/troupe/entity"
)

// read makes the client's calls one at a time. Reading nothing meanwhile is the backpressure.
func (s *socket) read() {
	for s.ctx.Err() == nil {
		kind, r, err := s.link.ws.Reader(context.Background())
		switch {
		case err != nil:
			s.failRead(err)
		case kind != websocket.MessageText:
			s.refuseFrame(websocket.StatusUnsupportedData, invalid("send JSON in text frames, not in binary ones"))
		default:
			s.receive(r)
		}
	}
}

// receive reads and handles one frame. One that it cannot read has no id to answer, and so closes the socket.
func (s *socket) receive(r io.Reader) {
	m := &meter{ReadCloser: http.MaxBytesReader(nil, io.NopCloser(r), s.api.MaxBody), api: s.api}
	defer m.release()
	slow := time.AfterFunc(s.api.Timeout, func() {
		s.refuseFrame(websocket.StatusPolicyViolation, &problem{Status: http.StatusRequestTimeout, Code: "slow-body", Detail: "the frame did not arrive in time"})
	})
	data, err := io.ReadAll(&pacedReader{Reader: m, deadline: slow, within: s.api.Timeout})
	slow.Stop()
	_, large := errors.AsType[*http.MaxBytesError](err)
	switch {
	case large:
		detail := fmt.Sprintf("the frame exceeds %d bytes", s.api.MaxBody)
		s.refuseFrame(websocket.StatusMessageTooBig, &problem{Status: http.StatusRequestEntityTooLarge, Code: "too-large", Detail: detail})
	case m.over:
		s.closeWith(overBudget())
	case err != nil:
		s.failRead(err)
	case !utf8.Valid(data):
		s.refuseFrame(websocket.StatusInvalidFramePayloadData, invalid("the frame is not UTF-8"))
	case s.isClosing(): // the close code is the answer
	case s.session.id != "" && bytes.Equal(data, emptyFrame): // the client tests its connection
		s.run(func() { s.write(emptyFrame) })
	default:
		s.run(func() { s.answer(data) })
	}
}

// A pacedReader extends a deadline after each fragmentBytes, so that a large frame can arrive over a slow network.
type pacedReader struct {
	io.Reader
	deadline *time.Timer
	within   time.Duration
	bytes    int // since the last extension
}

func (r *pacedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p[:min(len(p), fragmentBytes-r.bytes)]) // the library waits until it has filled p
	r.bytes += n
	if r.bytes == fragmentBytes {
		r.bytes = 0
		r.deadline.Reset(r.within)
	}
	return n, err
}

func (s *socket) isClosing() bool { return s.draining.Load() || s.conn.Ended() }

// failRead ends the socket. The library sends no close code for some violations of the protocol, such as an unmasked frame.
func (s *socket) failRead(err error) {
	if s.link.conn.broken.Load() || websocket.CloseStatus(err) >= 0 {
		s.cutOff(err)
		return
	}
	s.end(func() closure { return closure{code: websocket.StatusProtocolError, reason: "invalid"} })
}

// refuseFrame ends the socket with a close code of RFC 6455.
func (s *socket) refuseFrame(code websocket.StatusCode, p *problem) {
	s.end(func() closure {
		c := s.closureFor(p)
		c.code = code
		return c
	})
}

func (s *socket) answer(data []byte) {
	var result []byte
	f, err := decodeCall(data)
	if err == nil && !f.unordered { // a malformed frame does not end a chain
		s.skipping = s.skipping && f.chained
		if s.skipping {
			s.write(answerFrame(f.id, "problem", skippedProblem))
			return
		}
	}
	began := time.Now()
	allowed := s.rate.take(began, s.route.socket.rate)
	if !allowed {
		err = tooMany("this socket makes too many calls; this one had no effect")
	}
	if err == nil {
		answered := s.showLifeDuringCall()
		result, err = s.invoke(f)
		answered()
	}
	if s.isClosing() && entity.OutcomeOf(err) == entity.NotHandled {
		return
	}
	var p *problem
	if err != nil {
		p = s.problemOf(err)
		s.answerFailure(f, p, err)
	} else if f.id != nil {
		s.write(answerFrame(f.id, "result", result))
	}
	measureIn(s.route.socket.series[f.call], &s.exchange, began, p)
}

// answerFailure also names the route's views if the call may be retried, because those need not wait for it.
func (s *socket) answerFailure(f callFrame, p *problem, err error) {
	if !f.unordered {
		s.panics = s.panics.after(f.key, err)
		if s.panics.count >= maxPanics {
			p = &problem{Status: http.StatusInternalServerError, Code: "internal", Detail: "the call keeps failing; the server has logged the cause"}
		}
		s.skipping = s.skipping || p.isRetryable()
	}
	fields := s.report(p)
	if p.isRetryable() && len(s.route.socket.viewNames) > 0 {
		views, _ := json.Marshal(s.route.socket.viewNames) // strings
		fields = fmt.Appendf(fields, `,"views":%s`, views)
	}
	s.write(answerFrame(f.id, "problem", fields))
}

// maxPanics ends the retries of a call, each of which restarts the entity and holds up the socket's later calls.
const maxPanics = 3

// A panicCount counts the consecutive panics of the call with one idempotency key.
type panicCount struct {
	key   string
	count int
}

// after recognizes a panic by the text of its actor.AskError, because nothing else of it crosses nodes.
func (c panicCount) after(key string, err error) panicCount {
	panicked := entity.OutcomeOf(err) == entity.Unknown && strings.Contains(err.Error(), "): panic: ")
	switch {
	case key == "" || !panicked:
		return panicCount{}
	case key != c.key:
		return panicCount{key, 1}
	}
	return panicCount{key, c.count + 1}
}

// invoke makes a call, which the socket's end does not cancel. It returns JSON if the call has an id.
func (s *socket) invoke(f callFrame) (_ []byte, err error) {
	defer s.catchPanic(&err)
	op := s.route.socket.calls[f.call]
	if op == nil {
		return nil, &problem{Status: http.StatusNotFound, Code: "no-route", Detail: fmt.Sprintf("this socket has no method or view %.80q", f.call)}
	}
	deduplicated := f.key != "" && s.route.socket.Durable
	if f.repeat && op.Watch == nil && !deduplicated {
		return nil, notRepeatable()
	}
	caller, err := s.callerOf(op.Name)
	if err != nil {
		return nil, err
	}
	arg := reflect.New(op.Argument).Interface()
	err = f.decodeArg(op.argument, arg)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(caller, s.api.Timeout)
	defer cancel()
	if f.key != "" && op.Watch == nil {
		ctx = entity.WithKey(ctx, f.key)
	}
	result, err := op.Call(ctx, s.conn, s.id, arg)
	if err != nil || f.id == nil {
		return nil, err
	}
	return s.marshal(result)
}
