//go:build unix

package sockets

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/internal/testing/requestlog"
	"github.com/troupe-go/troupe/store"
)

// The clients run in another process, so that their memory and CPU time are not measured.
const crowdVariable = "TROUPE_SOCKET_CROWD"

func TestMain(m *testing.M) {
	if spec := os.Getenv(crowdVariable); spec != "" {
		runCrowd(spec)
		return
	}
	if spec := os.Getenv(joinersVariable); spec != "" {
		runJoiners(spec)
		return
	}
	m.Run()
}

// runCrowd prints a line when all its sockets are open, and whenever each has had a push. It ends with its input.
func runCrowd(spec string) {
	var url string
	var sockets, rooms int
	must(fmt.Sscan(spec, &url, &sockets, &rooms))
	var mu sync.Mutex
	frames := 0
	for i := range sockets {
		ws, _, err := websocket.Dial(context.Background(), fmt.Sprintf("%s/%d/live?as=p%d", url, i%rooms, i), nil)
		check(err)
		go readPushes(ws, func() {
			mu.Lock()
			defer mu.Unlock()
			frames++
			if frames%sockets == 0 {
				fmt.Println()
			}
		})
	}
	must(io.Copy(io.Discard, os.Stdin))
}

func readPushes(ws *websocket.Conn, arrived func()) {
	var frame bytes.Buffer
	for {
		_, r, err := ws.Reader(context.Background())
		check(err)
		frame.Reset()
		must(frame.ReadFrom(r))
		if bytes.HasPrefix(frame.Bytes(), []byte(`{"push"`)) || frame.String() == reset {
			arrived()
		}
	}
}

// startCrowd connects sockets to a handler. It returns a function that waits until each has had another push.
func startCrowd(b *testing.B, h http.Handler, sockets, rooms int) (await, stop func()) {
	server := httptest.NewServer(h)
	crowd := exec.CommandContext(b.Context(), must(os.Executable()))
	crowd.Env = append(os.Environ(), fmt.Sprintf("%s=%s %d %d", crowdVariable, server.URL, sockets, rooms))
	crowd.Stderr = os.Stderr
	input := must(crowd.StdinPipe())
	lines := bufio.NewReader(must(crowd.StdoutPipe()))
	check(crowd.Start())
	await = func() { must(lines.ReadString('\n')) }
	await()
	return await, func() {
		input.Close()
		check(crowd.Wait())
		server.Close()
	}
}

// A handWritten hub is the least that an application could write. One slow client delays all others.
type handWritten struct {
	mu      sync.Mutex
	sockets []*websocket.Conn
}

func (h *handWritten) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ws := must(websocket.Accept(w, r, nil))
	ws.CloseRead(context.Background())
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sockets = append(h.sockets, ws)
	check(ws.Write(r.Context(), websocket.MessageText, []byte(reset)))
}

func (h *handWritten) push(text string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	frame := must(json.Marshal(map[string]string{"push": "said", "value": text}))
	for _, ws := range h.sockets {
		check(ws.Write(ctx, websocket.MessageText, frame))
	}
}

// A hall is a room that only counts its connections.
type hall struct {
	Present int
	Names   []string // only in BenchmarkJoinOneRoom
	Text    string
}

type halls struct {
	*entity.Type[hall]
	said    entity.PushOp[hall, string]
	say     entity.Op[hall, string, int] // returns the length of the previous text
	present entity.ViewOp[hall, entity.None, int]
}

func declareHalls(t *entity.Type[hall]) halls {
	h := halls{Type: t, said: entity.Push[string](t, "said")}
	h.say = entity.Method(t, "say", func(s *hall, c entity.Ctx, text string) (int, error) {
		previous := len(s.Text)
		s.Text = text
		h.said(c, text)
		return previous, nil
	})
	h.present = entity.View(t, "present", func(s *hall, _ entity.None) (int, error) { return s.Present, nil })
	entity.OnPresence(t, func(s *hall, _ entity.Ctx, present []player) error {
		s.Present = len(present)
		return nil
	})
	return h
}

// start adds a node on loopback to the cluster of a store.
func (h halls) start(b *testing.B, db store.Store, role string) (*troupe.Node, *entity.Client[hall]) {
	n := must(troupe.Start(b.Context(), troupe.Config{Name: "bench", Listen: "127.0.0.1:0", Store: db, Roles: []string{role}, Log: slog.New(slog.DiscardHandler)}))
	b.Cleanup(n.Kill)
	client := must(h.Join(n, entity.Sharding{Role: "host"}))
	check(n.WhenUp(b.Context()))
	return n, client
}

func (h halls) api(client *entity.Client[hall]) *gateway.API {
	api := gateway.Authenticated(byQuery)
	api.MaxStreams = 10_000
	gateway.Socket(api, "/{id}/live", client, []entity.Operation[hall]{h.say, h.present, h.said}, gateway.Reauthorize())
	return api
}

// memoryKiB returns the live heap and the stacks.
func memoryKiB() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc+m.StackInuse) / 1024
}

// BenchmarkIdleSockets reports the memory of each of 10,000 sockets in 100 stored rooms, and the rooms' store
// requests in 65 s. That time includes pings, renewed polls and a repeated authorization. Use -benchtime 1x.
func BenchmarkIdleSockets(b *testing.B) {
	const sockets = 10_000
	h, db := declareHalls(entity.Stored[hall]("hall")), requestlog.New()
	_, client := h.start(b, db, "host")
	for b.Loop() {
		before := memoryKiB()
		_, stop := startCrowd(b, h.api(client), sockets, 100)
		time.Sleep(time.Second)
		db.Requests()
		time.Sleep(65 * time.Second)
		b.ReportMetric(float64(strings.Count(db.Requests(), "hall")), "store-requests")
		own := memoryKiB() - before
		stop()
		time.Sleep(3 * time.Second)

		before = memoryKiB()
		_, stop = startCrowd(b, new(handWritten), sockets, 100)
		plain := memoryKiB() - before
		stop()
		b.ReportMetric(own/sockets, "KiB/socket")
		b.ReportMetric(plain/sockets, "hand-KiB/socket")
		b.ReportMetric(own/plain, "ratio")
	}
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

type samples struct {
	times []time.Duration
	cpu   time.Duration
}

func (s *samples) measure(push, await func()) {
	start, cpu := time.Now(), cpuTime()
	push()
	await()
	s.times = append(s.times, time.Since(start))
	s.cpu += cpuTime() - cpu
}

func (s *samples) report(b *testing.B, prefix string) {
	n := len(s.times)
	slices.Sort(s.times)
	b.ReportMetric(s.times[n/2].Seconds()*1000, prefix+"p50-ms")
	b.ReportMetric(s.times[n*99/100].Seconds()*1000, prefix+"p99-ms")
	b.ReportMetric(s.cpu.Seconds()*1000/float64(n), prefix+"cpu-ms")
}

// BenchmarkPushToSockets reports the time until the last of 1,000 sockets of another node has a push of 100 bytes,
// and the CPU time of both nodes. Each iteration also pushes through a hand-written loop.
func BenchmarkPushToSockets(b *testing.B) {
	h, db, hub := declareHalls(entity.InMemory[hall]("hall")), store.NewMemory(), new(handWritten)
	_, host := h.start(b, db, "host")
	_, edge := h.start(b, db, "edge")
	awaitOwn, stop := startCrowd(b, h.api(edge), 1000, 1)
	defer stop()
	awaitPlain, stop := startCrowd(b, hub, 1000, 1)
	defer stop()
	text := strings.Repeat("x", 100)
	var own, plain samples
	for b.Loop() {
		own.measure(func() { must(h.say(b.Context(), host, "0", text)) }, awaitOwn)
		plain.measure(func() { hub.push(text) }, awaitPlain)
	}
	own.report(b, "")
	plain.report(b, "hand-")
	b.ReportMetric(float64(own.cpu)/float64(plain.cpu), "cpu-ratio")
}

// BenchmarkLeaveWithRooms reports how long a node with 10,000 rooms of 1 KiB takes to leave, with KeepOnMove and without.
func BenchmarkLeaveWithRooms(b *testing.B) {
	var kept, lost float64
	for b.Loop() {
		kept += timeLeave(b, 1024, entity.KeepOnMove()).Seconds()
		lost += timeLeave(b, 0).Seconds()
	}
	b.ReportMetric(kept/float64(b.N), "keep-s")
	b.ReportMetric(lost/float64(b.N), "plain-s")
	b.ReportMetric(kept/lost, "ratio")
}

// timeLeave checks that each room has a text of the wanted length afterwards.
func timeLeave(b *testing.B, want int, options ...entity.Option) time.Duration {
	h, db := declareHalls(entity.InMemory[hall]("hall", options...)), store.NewMemory()
	staying, there := h.start(b, db, "host")
	defer staying.Kill()
	leaving, here := h.start(b, db, "host")
	time.Sleep(time.Second) // until both can get shards
	var ids []string
	for i := 0; len(ids) < 10_000; i++ {
		id := strconv.Itoa(i)
		must(h.say(b.Context(), here, id, strings.Repeat("x", 1024)))
		if must(entityhook.Locate(here, id)) == leaving.ID() {
			ids = append(ids, id)
		} else if i > 100_000 {
			b.Fatal("the second node has too few shards")
		}
	}
	start := time.Now()
	check(leaving.Leave(b.Context()))
	took := time.Since(start)
	for _, id := range ids {
		got := must(h.say(b.Context(), there, id, ""))
		if got != want {
			b.Fatalf("room %s has %d bytes after the leave, want %d", id, got, want)
		}
	}
	return took
}
