package clusterapi

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"net/http"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/web"
)

// streamBuffer is how many events may wait for one slow client.
const streamBuffer = 128

// Events streams the membership as server-sent events. It first sends events that lead to the
// present state, and then each change.
func (a *API) Events(w http.ResponseWriter, r *http.Request) {
	select {
	case a.Streams <- struct{}{}:
		defer func() { <-a.Streams }()
	default:
		w.Header().Set("Retry-After", "10")
		web.WriteText(w, http.StatusServiceUnavailable, "too many streams of events are open: close one, or raise Streams\n")
		return
	}
	s := stream{w: w, out: http.NewResponseController(w), namer: a.Node, want: r.URL.Query()["type"]}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no") // Proxies must pass each event on at once.
	if r.Method == http.MethodHead {
		return
	}
	if err := s.run(a.Node, r); err != nil {
		a.Node.Log().Debug("stream of events ended", slog.String("to", r.RemoteAddr), slog.Any("error", err))
	}
}

// A stream is the response to one client of [API.Events]. It belongs to that request's goroutine.
type stream struct {
	w     http.ResponseWriter
	out   *http.ResponseController
	namer display.Namer
	want  filter
	buf   bytes.Buffer
}

// run subscribes to the node's events, and writes them until the stream ends. The subscriber runs
// on the node's goroutine, and must not wait. So a client that falls behind loses its stream, and
// gets the whole state when it connects again.
func (s *stream) run(n Node, r *http.Request) error {
	live := make(chan domainEventJSON, streamBuffer)
	lost := false // Only the node's goroutine uses it, and sends to live.
	past, unsubscribe := n.Follow(func(e troupe.Event) {
		doc, ok := s.wanted(e)
		if !ok || lost {
			return
		}
		select {
		case live <- doc:
		default:
			lost = true
			close(live)
		}
	})
	defer unsubscribe()
	// The server's ReadTimeout would end the stream. A test's recorder has no deadlines, and returns an error.
	_ = s.out.SetReadDeadline(time.Time{})
	for _, e := range past {
		if doc, ok := s.wanted(e); ok {
			s.add(doc)
		}
	}
	if err := s.flush(); err != nil {
		return err
	}
	return s.follow(live, n.Done(), r)
}

// follow writes the live events until the client goes or falls behind, or the node stops.
func (s *stream) follow(live <-chan domainEventJSON, ended <-chan struct{}, r *http.Request) error {
	beat := time.NewTicker(web.BeatEvery)
	defer beat.Stop()
	for {
		more := true
		select {
		case <-r.Context().Done():
			return r.Context().Err()
		case <-ended:
			s.drain(live)
			if end := (domainEventJSON{Type: clusterShutsDown}); s.want.passes(end.Type) {
				s.add(end)
			}
			return s.flush()
		case <-beat.C:
			s.buf.WriteString(":\n\n")
		case doc, open := <-live:
			if more = open; open {
				s.add(doc)
				more = s.drain(live)
			}
		}
		if !more {
			s.buf.WriteString(": this reader fell more than 128 events behind; connect again\n\n")
			return s.flush()
		}
		if err := s.flush(); err != nil {
			return err
		}
	}
}

// drain buffers the events that wait in live. It reports false if the client has fallen behind.
func (s *stream) drain(live <-chan domainEventJSON) bool {
	for {
		select {
		case doc, open := <-live:
			if !open {
				return false
			}
			s.add(doc)
		default:
			return true
		}
	}
}

func (s *stream) wanted(e troupe.Event) (domainEventJSON, bool) {
	doc, ok := eventOf(s.namer, e)
	return doc, ok && s.want.passes(doc.Type)
}

// add buffers one event.
func (s *stream) add(doc domainEventJSON) {
	s.buf.WriteString("event:" + doc.Type + "\ndata:")
	enc := json.NewEncoder(&s.buf)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(doc) // ends the line; a document of texts and numbers cannot fail
	s.buf.WriteByte('\n')
}

// flush sends the buffered events. Its deadline replaces the server's WriteTimeout, which would end
// a healthy stream.
func (s *stream) flush() error {
	_ = s.out.SetWriteDeadline(time.Now().Add(web.WriteWithin)) // see run
	_, err := s.buf.WriteTo(s.w)
	if err != nil {
		return err
	}
	return s.out.Flush()
}
