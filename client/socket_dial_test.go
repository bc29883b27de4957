package client

import (
	"context"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A silentGateway opens each socket and then sends nothing. If it hangs, it does not even open it.
type silentGateway struct {
	hangs  bool
	dials  atomic.Int64
	status int // if set, a proxy answers each request but the first with it
}

func (g *silentGateway) RoundTrip(r *http.Request) (*http.Response, error) {
	g.dials.Add(1)
	if g.hangs {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	if g.status != 0 && g.dials.Load() > 1 {
		return &http.Response{StatusCode: g.status, Body: http.NoBody}, nil
	}
	near, far := net.Pipe()
	go func() {
		_, _ = io.WriteString(far, "\x81\x0e"+`{"reset":true}`)
		_, _ = io.Copy(io.Discard, far)
	}()
	accept := sha1.Sum([]byte(r.Header.Get("Sec-WebSocket-Key") + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	header := http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Accept": {base64.StdEncoding.EncodeToString(accept[:])}}
	return &http.Response{StatusCode: http.StatusSwitchingProtocols, Header: header, Body: near}, nil
}

func TestASocketReconnectsWhenItsMachineWakesUp(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var slept atomic.Int64
			gateway := &silentGateway{hangs: hangs}
			c := New("http://api", HTTPClient(&http.Client{Transport: gateway}))
			c.now = func() time.Time { return time.Now().Add(time.Duration(slept.Load())) }
			Open(t.Context(), c, "/live")
			time.Sleep(9500 * time.Millisecond)
			before := gateway.dials.Load()
			slept.Store(int64(time.Hour))
			time.Sleep(time.Second)
			if after := gateway.dials.Load(); before != 1 || after != 2 {
				t.Errorf("hangs=%v: %d connections before the sleep and %d after it, want 1 and 2", hangs, before, after)
			}
		})
	}
}

func TestANewSocketSurvivesOnlyNetworkErrorsOfPrepare(t *testing.T) {
	_, missing := os.ReadFile("no such token")
	for cause, want := range map[error]error{&net.OpError{Err: net.ErrClosed}: context.DeadlineExceeded, missing: missing} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			c := New("http://api", Prepare(func(*http.Request) error { return cause }))
			if err := Open(ctx, c, "/live").Wait(); !errors.Is(err, want) {
				t.Errorf("after %v: got %v, want %v", cause, err, want)
			}
		})
	}
}

// lifetime returns for how many whole minutes a socket keeps trying, up to 5.
func lifetime(t *testing.T, gateway *silentGateway, options ...Option) (minutes int) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		began := time.Now()
		c := New("http://api", append(options, HTTPClient(&http.Client{Transport: gateway}))...)
		t.Log(Open(ctx, c, "/live").Wait())
		minutes = int(time.Since(began).Minutes())
	})
	return minutes
}

func TestASocketOutlastsAProxyWithoutABackend(t *testing.T) {
	for status, want := range map[int]int{200: 5, 302: 5, 400: 5, 404: 5, 500: 5, 401: 0, 403: 0} {
		if got := lifetime(t, &silentGateway{status: status}); got != want {
			t.Errorf("status %d: retried for %d minutes, want %d", status, got, want)
		}
	}
}

func TestASocketOutlastsAnOutageOfItsTokenService(t *testing.T) {
	for cause, want := range map[error]int{errors.New("status 503"): 1, ErrUnauthenticated: 0, ErrForbidden: 0} {
		gateway := new(silentGateway)
		failsLater := Prepare(func(*http.Request) error {
			if gateway.dials.Load() == 0 {
				return nil
			}
			return cause
		})
		if got := lifetime(t, gateway, failsLater); got != want {
			t.Errorf("%v: retried for %d minutes, want %d", cause, got, want)
		}
	}
	hangs := Prepare(func(r *http.Request) error {
		<-r.Context().Done()
		return r.Context().Err()
	})
	if got := lifetime(t, new(silentGateway), hangs); got != 5 {
		t.Errorf("a hanging Prepare: retried for %d minutes, want 5", got)
	}
}

// A pingingGateway sends pings and then a frame, and reads nothing until it has written all.
type pingingGateway struct {
	silentGateway
	pong chan []byte
}

func (g *pingingGateway) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := g.silentGateway.RoundTrip(r)
	_ = response.Body.Close()
	near, far := net.Pipe()
	go func() {
		_, _ = io.WriteString(far, "\x89\x01p\x89\x01p\x89\x01p")
		_, _ = io.WriteString(far, "\x81\x0e"+`{"reset":true}`)
		frame := make([]byte, 7)
		_, _ = io.ReadFull(far, frame)
		g.pong <- frame
		_, _ = io.Copy(io.Discard, far)
	}()
	response.Body = near
	return response, err
}

func TestASocketReadsWhileItsPongWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gateway, began := &pingingGateway{pong: make(chan []byte, 10)}, time.Now()
		Open(t.Context(), New("http://api", HTTPClient(&http.Client{Transport: gateway})), "/live")
		frame := <-gateway.pong
		if isPong := frame[0] == 0x8A && frame[1] == 0x81 && frame[6]^frame[2] == 'p'; !isPong || time.Since(began) > 0 {
			t.Errorf("the gateway has read %q after %v, want a pong at once", frame, time.Since(began))
		}
	})
}
