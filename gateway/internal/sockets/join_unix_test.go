//go:build unix

package sockets

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/store"
)

const joinersVariable = "TROUPE_SOCKET_JOINERS"

// runJoiners connects all its clients at once, and prints a line when each has seen all in the
// watched list. It ends with its input.
func runJoiners(spec string) {
	var url string
	var clients int
	must(fmt.Sscan(spec, &url, &clients))
	sockets := make([]*websocket.Conn, clients)
	var all sync.WaitGroup
	for i := range sockets {
		all.Go(func() {
			ws, _, err := websocket.Dial(context.Background(), fmt.Sprintf("%s/a/live?as=p%d", url, i), nil)
			check(err)
			ws.SetReadLimit(-1)
			for frame := []byte{}; bytes.Count(frame, []byte(",")) != clients; {
				_, frame, err = ws.Read(context.Background())
				check(err)
			}
			sockets[i] = ws
		})
	}
	all.Wait()
	fmt.Println()
	must(io.Copy(io.Discard, os.Stdin))
	runtime.KeepAlive(sockets)
}

// BenchmarkJoinOneRoom reports the CPU time of a node while clients join a room with OnConnect, until
// each has the complete presence list. Use -benchtime 5x.
func BenchmarkJoinOneRoom(b *testing.B) {
	for _, c := range []struct {
		name      string
		rooms     *entity.Type[hall]
		few, many int
	}{
		{"memory", entity.InMemory[hall]("hall", entity.BatchJoins()), 400, 4000},
		{"stored", entity.Stored[hall]("hall", entity.BatchJoins()), 400, 4000},
		{"unbatched", entity.Stored[hall]("hall"), 250, 1000},
		{"caller-view", entity.Stored[hall]("hall"), 250, 1000},
	} {
		list := declareList(c.rooms)
		if c.name == "caller-view" {
			list = entity.CallerView(c.rooms, "own", func(h *hall, _ player, _ entity.None) ([]string, error) { return h.Names, nil })
		}
		b.Run(c.name, func(b *testing.B) {
			var few, many time.Duration
			for b.Loop() {
				few += timeJoins(b, c.rooms, list, c.few)
				many += timeJoins(b, c.rooms, list, c.many)
			}
			b.ReportMetric(few.Seconds()/float64(b.N), fmt.Sprint("cpu-s/", c.few))
			b.ReportMetric(many.Seconds()/float64(b.N), fmt.Sprint("cpu-s/", c.many))
			b.ReportMetric(float64(many)/float64(few), "ratio")
		})
	}
}

func declareList(rooms *entity.Type[hall]) entity.Operation[hall] {
	entity.OnConnect(rooms, func(_ *hall, c entity.Ctx, p player) error {
		c.DisconnectCaller(p.Name, errReplaced)
		return nil
	})
	entity.OnPresence(rooms, func(h *hall, _ entity.Ctx, present []player) error {
		h.Names = nil
		for _, p := range present {
			h.Names = append(h.Names, p.Name)
		}
		return nil
	})
	return entity.View(rooms, "names", func(h *hall, _ entity.None) ([]string, error) { return h.Names, nil })
}

func timeJoins(b *testing.B, rooms *entity.Type[hall], list entity.Operation[hall], clients int) time.Duration {
	node, client := halls{Type: rooms}.start(b, store.NewMemory(), "host")
	defer node.Kill()
	api := gateway.Authenticated(byQuery)
	api.MaxStreams = int64(clients)
	gateway.Socket(api, "/{id}/live", client, []entity.Operation[hall]{list}, gateway.Reauthorize())
	server := httptest.NewServer(api)
	defer server.Close()
	joiners := exec.CommandContext(b.Context(), must(os.Executable()))
	joiners.Env = append(os.Environ(), fmt.Sprintf("%s=%s %d", joinersVariable, server.URL, clients))
	joiners.Stderr = os.Stderr
	input, lines := must(joiners.StdinPipe()), bufio.NewReader(must(joiners.StdoutPipe()))
	runtime.GC()
	before := cpuTime()
	check(joiners.Start())
	must(lines.ReadString('\n'))
	took := cpuTime() - before
	input.Close()
	check(joiners.Wait())
	for api.Stats().Streams > 0 {
		time.Sleep(10 * time.Millisecond)
	}
	return took
}
