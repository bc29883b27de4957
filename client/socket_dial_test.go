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
	hangs bool
	dials atomic.Int64
}

func (g *silentGateway) RoundTrip(r *http.Request) (*http.Response, error) {
	g.dials.Add(1)
	if g.hangs {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	near, far := net.Pipe()
	go func() {
		_, _ = io.WriteString(far, "\x81\x0e"+`{"reset":true}`)
		_, _ = io.Copy(io.Discard, far)
	}()
	accept := sha1.Sum([]byte(r.Header.Get("Sec-WebSocket-Key") + acceptSuffix))
	header := http.Header{"Sec-Websocket-Accept": {base64.StdEncoding.EncodeToString(accept[:])}}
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

func TestASocketSurvivesOnlyNetworkErrorsOfPrepare(t *testing.T) {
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
