package gateway

import (
	"context"
	"errors"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/internal/operations/upgraded"
	"github.com/troupe-go/troupe/shard"
)

// A socket connects one client to its entity. While it is idle, its only goroutine is the reader.
//
// All other work is a task: opening, a call, the writer and each timer. After the socket's end no task begins, and
// finish waits for those that run. So the entity drops the connection only after its last call.
type socket struct {
	exchange                 // the opening request
	caller   context.Context // of the first authorization
	session  clientSession
	link     *link
	server   *upgraded.Set
	ctx      context.Context // ends with the socket
	cancel   context.CancelFunc

	// open sets these before another task begins.
	conn  *live.Conn
	views []*socketView

	withheld  []atomic.Bool    // for each watched view, whether authorization refuses its name
	grants    map[string]grant // by method; belongs to the reader
	lastWrite atomic.Int64     // in nanoseconds since opened
	opened    time.Time
	rate      bucket      // belongs to the reader
	skipping  bool        // a call must be retried, so chained calls do not run; belongs to the reader
	panics    panicCount  // belongs to the reader
	draining  atomic.Bool // a watched view has failed, so no call begins

	tasks  sync.WaitGroup
	reader sync.WaitGroup

	mu        sync.Mutex
	ended     bool
	connected bool // conn and views are set
	writing   bool // a writer runs, or the socket is still opening
	news      bool // the writer must look again
	timers    []*time.Timer
}

func (s *socket) start(server *upgraded.Set) {
	s.ctx, s.cancel = context.WithCancel(s.caller)
	s.server = server
	s.opened = time.Now()
	s.writing = true
	s.tasks.Add(1)
	server.Add(s)
	go s.open()
}

// open is the first task.
func (s *socket) open() {
	defer s.tasks.Done()
	err := s.connect()
	if err != nil {
		s.closeWith(err)
		return
	}
	s.mu.Lock()
	s.connected = true
	s.mu.Unlock()
	if s.session.id != "" {
		s.write(chainsFrame)
	}
	s.writeRound() // the reset and the views precede the first answer
	s.reader.Go(s.read)
	s.repeat(keepAlive, s.ping)
	s.repeat(keepAlive, s.showLife)
	if s.route.renewal == renewEveryMinute {
		s.repeat(authorizeEvery, s.renew)
	}
	s.writeAll()
}

// connect reports the connection to the entity, and starts the watched views. Whichever can refuse the socket comes first.
func (s *socket) connect() (err error) {
	ctx, cancel := context.WithTimeout(s.ctx, s.api.Timeout)
	defer cancel()
	route := s.route.socket
	joined := s.api.joins.begin(entityKey{route.client, s.id})
	defer joined()
	if !route.Admits {
		err = s.watch(ctx)
	}
	if err == nil {
		s.conn, err = route.Connect(ctx, s.id, live.Options{
			Pushes: route.pushNames, MustExist: !route.creates, Ready: s.wake, ClientSession: s.session.id, Resumed: s.session.resumed,
		})
	}
	if err == nil && route.Admits {
		err = s.watch(ctx)
	}
	return err
}

// watch waits until each watched view has given a result.
func (s *socket) watch(ctx context.Context) error {
	for _, o := range s.route.socket.watched {
		v := &socketView{socket: s, op: o}
		v.subscribe(s.caller)
		s.views = append(s.views, v)
	}
	for _, v := range s.views {
		wake.Await(ctx, v.feed.begun)
	}
	switch {
	case s.ctx.Err() != nil:
		return s.ctx.Err()
	case ctx.Err() != nil:
		return s.hide(errors.New("a watched view has not answered in time"), http.StatusServiceUnavailable, "not-handled", "the entity has not answered; connect again")
	}
	return nil
}

// run runs a task, unless the socket has ended.
func (s *socket) run(task func()) {
	s.mu.Lock()
	if s.ended {
		s.mu.Unlock()
		return
	}
	s.tasks.Add(1)
	s.mu.Unlock()
	defer s.tasks.Done()
	task()
}

// repeat runs a task after a delay, and again after each delay that it returns.
func (s *socket) repeat(first time.Duration, task func() time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := len(s.timers)
	step := func() {
		next := task()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.timers[i].Reset(next)
	}
	s.timers = append(s.timers, time.AfterFunc(first, func() { s.run(step) }))
}

// Restart implements upgraded.Socket.
func (s *socket) Restart() {
	s.end(func() closure { return closure{code: websocket.StatusServiceRestart, reason: "restart"} })
}

// closeWith ends the socket with the problem of an error.
func (s *socket) closeWith(err error) {
	switch {
	case errors.Is(err, shard.ErrEnded):
		s.Restart()
		return
	case errors.Is(err, live.ErrDeleted):
		s.api.feeds.retire(s)
		err = &problem{Status: http.StatusNotFound, Code: "not-found", Detail: "the entity was deleted"}
	case errors.Is(err, live.ErrFull): // also when an open socket is reported to a new owner
		err = s.hide(err, http.StatusServiceUnavailable, "not-handled", "the entity has too many connections; connect again")
	}
	s.end(func() closure { return s.closureFor(s.problemOf(err)) })
}

// closeAfterPushes is closeWith after the pushes that the entity has sent so far. It does not block.
func (s *socket) closeAfterPushes(err error) {
	s.draining.Store(true)
	s.mu.Lock()
	drains := s.connected && !s.ended
	if drains {
		s.tasks.Go(func() { s.drain(err) })
	}
	s.mu.Unlock()
	if !drains {
		s.closeWith(err)
	}
}

func (s *socket) drain(cause error) {
	ctx, cancel := context.WithTimeout(s.ctx, s.api.Timeout)
	defer cancel()
	_ = s.route.socket.Sync(ctx, s.id) // the socket must close, even if its entity does not answer
	s.conn.End(cause)
}

// cutOff ends the socket after a read or write has failed.
func (s *socket) cutOff(err error) {
	s.end(func() closure {
		if s.link.conn.stalled.Load() {
			s.api.refused.Add("stalled")
		} else if errors.Is(err, os.ErrDeadlineExceeded) {
			s.api.refused.Add("silent")
		}
		return closure{}
	})
	s.link.close(closure{}) // frees the tasks that wait to write
}

// end does not block. Only the first cause is called, so only that is logged and counted.
func (s *socket) end(cause func() closure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ended {
		s.ended = true
		s.cancel()
		go s.finish(cause)
	}
}

func (s *socket) finish(cause func() closure) {
	s.tasks.Wait()
	for _, t := range s.timers {
		t.Stop()
	}
	if s.conn != nil {
		s.conn.Close()
	}
	for _, v := range s.views {
		v.unsubscribe()
	}
	s.route.socket.callers.release(s.caller)
	s.link.close(cause())
	s.reader.Wait()
	s.api.streams.Add(-1)
	s.server.Remove(s)
}

// closureFor counts a problem that ends a socket.
func (x *exchange) closureFor(p *problem) closure {
	frame := answerFrame(nil, "problem", x.report(p))
	if p.provisional {
		frame = append(frame[:len(frame)-1], `,"provisional":true}`...)
	}
	return closure{code: websocket.StatusCode(4000 + p.Status), reason: p.Code, frame: frame}
}
