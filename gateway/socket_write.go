package gateway

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/live"
)

// roundBytes of pushes are written before the views have their turn.
const roundBytes = 64 << 10

// wake has the writer look for new pushes and views. It does not block.
func (s *socket) wake() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.news = true
	if !s.writing && !s.ended {
		s.writing = true
		s.tasks.Go(s.writeAll)
	}
}

// writeAll is the writer. It returns when no frame waits.
func (s *socket) writeAll() {
	for {
		more := s.takeNews()
		if !more {
			return
		}
		s.writeRound()
	}
}

func (s *socket) takeNews() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writing = s.news && !s.ended
	s.news = false
	return s.writing
}

func (s *socket) writeRound() {
	s.writePushes()
	for i, v := range s.views {
		if s.withheld[i].Load() {
			continue
		}
		latest := *v.latest.Load()
		if s.draining.Load() || !s.conn.Admitted() { // checked after the load, which may have a result from after the closure
			return
		}
		if s.ctx.Err() == nil && !bytes.Equal(latest, v.sent) {
			s.write(latest)
		}
		v.sent = latest
	}
}

func (s *socket) writePushes() {
	for written := 0; written < roundBytes && s.ctx.Err() == nil; {
		p, err := s.conn.Next()
		if err != nil {
			s.closeWith(err)
		}
		if p == nil {
			return
		}
		frame := p.Frame(func() []byte { return s.pushFrame(p) })
		s.write(frame)
		written += len(frame)
	}
	s.wake()
}

// pushFrame works for all sockets of the node, so the end of this one does not cancel it.
func (s *socket) pushFrame(p *live.Push) []byte {
	if p.Name == "" {
		return resetFrame
	}
	frame, err := s.encodePush(p)
	if err != nil {
		s.api.refused.Add("unencodable-push")
		s.api.warnings().Warn("gateway cannot encode a push, and sends a reset instead", p.Name+" "+s.route.pattern,
			slog.String("id", printable.ID(s.id)), slog.Any("error", err))
		return resetFrame
	}
	return frame
}

func (s *socket) encodePush(p *live.Push) (_ []byte, err error) {
	defer s.catchPanic(&err)
	ctx, cancel := context.WithTimeout(context.Background(), s.api.Timeout)
	defer cancel()
	value, err := s.route.socket.pushes[p.Name].Decode(ctx, p.Data)
	if err != nil {
		return nil, fmt.Errorf("decode: %w", err)
	}
	return valueFrame("push", p.Name, value)
}

func (s *socket) write(frame []byte) {
	s.lastWrite.Store(int64(time.Since(s.opened)))
	err := s.link.write(frame)
	if err != nil {
		s.cutOff(err)
	}
}

// showLife sends an empty frame after a silence, because scripts cannot see pings.
func (s *socket) showLife() time.Duration {
	silence := time.Since(s.opened) - time.Duration(s.lastWrite.Load())
	if silence < keepAlive {
		return keepAlive - silence
	}
	s.write(emptyFrame)
	return keepAlive
}

// busyKeepAlive is half of the time for which the JavaScript client waits when it tests its connection.
const busyKeepAlive = 500 * time.Millisecond

// showLifeDuringCall sends empty frames until stop is called, because a client's test of its connection is
// not read during a call. Only a client with a session expects them.
func (s *socket) showLifeDuringCall() (stop func()) {
	if s.session.id == "" {
		return func() {}
	}
	done := make(chan struct{})
	slow := time.AfterFunc(busyKeepAlive, func() {
		for {
			s.run(func() { s.write(emptyFrame) })
			if elapsed := wake.Pause(done, busyKeepAlive); !elapsed {
				return
			}
		}
	})
	return func() {
		slow.Stop()
		close(done)
	}
}

// ping makes the client send something before the reader's deadline.
func (s *socket) ping() time.Duration {
	s.link.writeControl(pingCode, nil)
	return keepAlive
}
