package app

import (
	"bufio"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

// The server's limit is below the gateway's, so only the server notices that one entity has taken all requests.
func TestTheServersLimitMakesTheGatewayShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tills, sandbox := entity.InMemory[int]("till"), entity.NewStrictSandbox()
		defer sandbox.Close()
		count := entity.View(tills, "count", func(*int, entity.None) (int, error) { time.Sleep(20 * time.Millisecond); return 0, nil })
		client, err := tills.In(sandbox)
		if err != nil {
			t.Fatal(err)
		}
		api, accepted := gateway.New(gateway.AllowAll), make(chan net.Conn)
		gateway.Get(api, "/tills/{id}", client, count)
		s := &server{listener: pipes{accepted, sync.OnceFunc(func() { close(accepted) })}, options: HTTPOptions{MaxConnections: 200}}
		s.serve(api, slog.New(slog.DiscardHandler), func(err error) { t.Error(err) })
		defer s.close(0)
		get := func(id string) int {
			near, far := net.Pipe()
			defer near.Close()
			accepted <- far
			fmt.Fprintf(near, "GET /tills/%s HTTP/1.1\r\nHost: a\r\n\r\n", id)
			response, err := http.ReadResponse(bufio.NewReader(near), nil)
			if err != nil {
				return 0
			}
			defer response.Body.Close()
			return response.StatusCode
		}
		var callers sync.WaitGroup
		defer callers.Wait()
		for i := range 1200 {
			callers.Go(func() { get("busy") })
			synctest.Wait()
			if i > 800 && i%20 == 0 {
				if status := get("other"); status != http.StatusOK {
					t.Errorf("beside call %d to the busy entity, another gets %d", i, status)
				}
			}
			time.Sleep(5 * time.Millisecond)
		}
	})
}
