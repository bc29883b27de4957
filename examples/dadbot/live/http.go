package live

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/examples/dadbot/audit"
	"github.com/troupe-go/troupe/examples/dadbot/chat"
	"github.com/troupe-go/troupe/replica"
	"github.com/troupe-go/troupe/topic"
)

const (
	maxStreams   = 1000
	eventGap     = 100 * time.Millisecond // between events of one kind; changes in between are combined
	keepAlive    = 15 * time.Second
	writeTimeout = 10 * time.Second
)

// Routes adds the feed's routes to mux.
func (f *Feed) Routes(mux *http.ServeMux) {
	mux.HandleFunc("GET /stats", f.stats)
	mux.HandleFunc("GET /events", f.events)
}

func (f *Feed) stats(w http.ResponseWriter, r *http.Request) {
	t, err := f.totals.Get(r.Context(), replica.Local)
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	writeJSON(w, http.StatusOK, statsOf(t))
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // the client may have gone
}

func refuse(w http.ResponseWriter, status int, err error) {
	if status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	writeJSON(w, status, map[string]string{"error": err.Error()})
}

func (f *Feed) events(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Query().Get("chat"), "#")
	if name == "" || len(name) > chat.MaxName {
		refuse(w, http.StatusBadRequest, fmt.Errorf("the parameter chat must have 1 to %d bytes", chat.MaxName))
		return
	}
	select {
	case f.streams <- struct{}{}:
		defer func() { <-f.streams }()
	default:
		refuse(w, http.StatusServiceUnavailable, fmt.Errorf("this node already serves %d event streams", maxStreams))
		return
	}
	var sub *topic.Subscription[audit.Kind]
	changes, err := f.changes("#" + name)
	if err == nil {
		sub, err = changes.Subscribe(r.Context(), topic.Buffer(1, 1)) // one pending notice is enough
	}
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	defer sub.Close()
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	if r.Method != http.MethodHead {
		f.follow(r.Context(), &stream{w: w}, sub)
	}
}

// follow sends events until the client leaves or the node stops.
func (f *Feed) follow(ctx context.Context, s *stream, sub *topic.Subscription[audit.Kind]) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wg.Go(func() {
		defer cancel()
		for t, err := range f.totals.Subscribe(ctx) {
			if err != nil || s.send("stats", statsOf(t)) != nil {
				return
			}
			time.Sleep(eventGap)
		}
	})
	for err := s.send("chat", "subscribed"); err == nil; time.Sleep(eventGap) {
		idle, stop := context.WithTimeout(ctx, keepAlive)
		kind, failure := sub.Next(idle)
		switch stop(); {
		case failure == nil:
			err = s.send("chat", kind)
		case errors.Is(failure, context.DeadlineExceeded) && ctx.Err() == nil:
			err = s.send("keepalive", nil)
		default:
			return
		}
	}
}

// A stream writes server-sent events.
type stream struct {
	mu sync.Mutex
	w  http.ResponseWriter
}

func (s *stream) send(event string, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := http.NewResponseController(s.w)
	_ = c.SetWriteDeadline(time.Now().Add(writeTimeout)) // not every writer has deadlines
	if _, err := fmt.Fprintf(s.w, "event: %s\ndata: %s\n\n", event, data); err != nil {
		return err
	}
	return c.Flush()
}
