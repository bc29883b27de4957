//go:build full || acceptance

package sockets

// These tests repeat failures that were reported for other WebSocket servers. Each is named for its report.

import (
	"bufio"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/gateway"
)

// handshake opens a socket by hand, and sends more bytes in the same packet.
func (s *server) handshake(path, headers, more string) *pipe {
	p := s.dial(s.t.Context())
	fmt.Fprintf(p, "GET %s HTTP/1.1\r\nHost: api\r\nUpgrade: WebSocket\r\nConnection: keep-alive, Upgrade\r\n"+
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n%s\r\n%s", path, headers, more)
	return p
}

func TestSignalR32FirefoxListsTwoConnectionOptions(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		p := s.handshake("/a/chat", "", "\x81\x9d\x00\x00\x00\x00"+`{"call":"move","arg":{"x":1}}`)
		equal(t, "status", must(http.ReadResponse(bufio.NewReader(p), nil)).StatusCode, 101)
		time.Sleep(3 * time.Second)
		equal(t, "calls", s.room().X, 1)
	})
}

func TestSWIPrologHTTP57ChromeNeedsItsSubprotocolConfirmed(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		for offer, want := range map[string]string{"": "[]", "Sec-WebSocket-Protocol: bearer, secret\r\n": `["bearer"]`} {
			response := must(http.ReadResponse(bufio.NewReader(s.handshake("/a/chat", offer, "")), nil))
			equal(t, offer, fmt.Sprintf("%q", response.Header.Values("Sec-WebSocket-Protocol")), want)
		}
	})
}

func TestColyseus633AClientLeavesDuringItsAuthorization(t *testing.T) {
	slow := func(r *http.Request, call gateway.Call) (player, error) {
		time.Sleep(time.Second)
		return byQuery(r, call)
	}
	onNode(t, setup{authenticate: slow}, func(t *testing.T, s *server) {
		p := s.handshake("/a/board?as=ann", "", "")
		settle()
		p.Close()
		time.Sleep(5 * time.Second)
		equal(t, "players", s.room().Players, "")
		equal(t, "open", s.Stats().Streams, 0)
	})
}

func TestColyseus766ABannedPlayerLearnsWhy(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		bob := s.join("/a/seat?as=bob", "bob")
		must(inMemory.ban(t.Context(), s.rooms, "a", "bob"))
		bob.want("notice 0", "notice 1", "notice 2", "refused", "closed 4422")
		s.connect("/a/seat?as=bob").want("refused", "closed 4422")
		s.wantLists("bob", "")
	})
}

func TestSocketIO2666ALargeFrameTakesLongerThanThePingTimeout(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		c := s.join("/a/text", `"value":""`)
		c.pipe.perByte.Store(int64(time.Second / 10_000))
		must(inMemory.write(t.Context(), s.rooms, "a", strings.Repeat("x", 700_000)))
		time.Sleep(90 * time.Second)
		c.want(`"value":"xxx`)
	})
}

func TestSocketCluster506APingWaitsBehindOtherTraffic(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		c := s.join("/a/chat")
		c.pipe.perByte.Store(int64(time.Second / 10_000))
		for range 150 {
			s.say(strings.Repeat("x", 4000))
		}
		time.Sleep(90 * time.Second)
		equal(t, "pushes", len(only("push", c.take())), 150)
		equal(t, "open", s.Stats().Streams, 1)
	})
}

func TestWebsockets1005AClientPingsWhileAWriteIsBlocked(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		c := s.join("/a/text", `"value":""`)
		c.pipe.pause.Store(int64(8 * time.Second))
		must(inMemory.write(t.Context(), s.rooms, "a", strings.Repeat("x", 700_000)))
		settle()
		equal(t, "the ping's error", c.ws.Ping(t.Context()), nil)
		c.want(`"value":"xxx`)
	})
}

func TestSocketIO3376SlowCallsOutlastThePingTimeout(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		c := s.join("/a/chat")
		var answers []string
		for i := 1; i <= 8; i++ {
			c.send(fmt.Sprintf(`{"id":%d,"call":"say","arg":"slow"}`, i))
			answers = append(answers, fmt.Sprintf(`{"id":%d,"result":%d}`, i, i))
		}
		time.Sleep(2 * time.Minute)
		match(t, only("id", c.take()), answers...)
		equal(t, "open", s.Stats().Streams, 1)
	})
}

func TestWorkerd4327AClientsCloseIsConfirmed(t *testing.T) {
	onNode(t, setup{}, func(_ *testing.T, s *server) {
		c := s.join("/a/chat?as=ann")
		must(c.pipe.Write([]byte("\x88\x82\x00\x00\x00\x00\x03\xe8")))
		c.want("closed 1000")
		s.wantLists("ann", "")
	})
}

func TestHotplex33AnUnresponsiveClientDoesNotHoldUpAShutdown(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		s.join("/a/chat").pipe.pause.Store(int64(time.Hour))
		check(s.http.Shutdown(t.Context()))
		time.Sleep(2100 * time.Millisecond)
		equal(t, "open", s.Stats().Streams, 0)
	})
}

func TestHocuspocus418AMalformedFrameClosesOnlyItsSocket(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		text, opcode := s.join("/a/chat"), s.join("/a/chat")
		text.send("{\"call\":\"say\",\"arg\":\"\xff\"}")
		text.want("not UTF-8", "closed 1007")
		must(opcode.pipe.Write([]byte("\x83\x80\x00\x00\x00\x00")))
		opcode.want("closed 1002")
		equal(t, "open", s.Stats().Streams, 0)
	})
}

func TestGoAccess656APushIsAlwaysUTF8(t *testing.T) {
	onNode(t, setup{}, func(_ *testing.T, s *server) {
		c := s.join("/a/chat")
		s.say("latin-1")
		c.want(said("caf\uFFFD"))
	})
}

func TestOpenBridge42APushWithoutAJSONFormBecomesAReset(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		ann, bob := s.join("/a/chat"), s.join("/a/chat")
		for _, text := range []string{"unencodable", "hi", "panic", "ho"} {
			s.say(text)
		}
		ann.want(reset, said("hi"), reset, said("ho"))
		bob.want(reset, said("hi"), reset, said("ho"))
		equal(t, "counted", s.Stats().Refused["unencodable-push"], 2)
		match(t, s.log.take()[:1], "no JSON form")
	})
}
