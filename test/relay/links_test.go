//go:build full || acceptance

package relay

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/internal/testing/linktest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/transport/transporttest"
)

func TestSuite(t *testing.T) {
	t.Parallel()
	transporttest.Run(t, func(*testing.T) transport.Transport { return transport.Relay{Store: store.NewMemory()} })
}

// A tap sees the chunks that one node sends, and may drop them.
type tap struct {
	driver.Relay
	keeps func(to string, data []byte) bool
}

func (t tap) Exchange(ctx context.Context, mailbox, cursor string, out map[string][]byte) ([][]byte, string, error) {
	kept := map[string][]byte{}
	for to, data := range out {
		if t.keeps(to, data) {
			kept[to] = data
		}
	}
	return t.Relay.Exchange(ctx, mailbox, cursor, kept)
}

func open(t *testing.T, db driver.Relay) (transport.Endpoint, *linktest.Recorder) {
	got := new(linktest.Recorder)
	return linktest.Open(t, transport.Relay{Store: db}, transport.Config{Cluster: "test"}, got), got
}

func connect(db *faulty.Database) driver.Relay { return db.Connect(nil).Store().(driver.Relay) }

func TestUnknownOutcomesNeitherRepeatNorReorder(t *testing.T) {
	for seed := range uint64(5) {
		synctest.Test(t, func(t *testing.T) {
			db := faulty.New(seed)
			for _, fault := range []faulty.Fault{faulty.LostReply, faulty.LostRequest, faulty.LateWrite} {
				db.Begin(fault, time.Now().Add(time.Hour))
			}
			a, _ := open(t, connect(db))
			b, got := open(t, connect(db))
			const count = 1000
			for i := range count {
				must(t, a.Send(b.Self(), peerlink.User, fmt.Append(nil, i)))
				time.Sleep(3 * time.Millisecond)
				if i%100 == 0 { // ends the stream, whose late chunks must not open it again
					must(t, a.(peerlink.Flusher).Flush(t.Context()))
				}
			}
			time.Sleep(15 * second)
			for i, f := range got.UntilFrames(t, count) {
				if string(f.Payload) != fmt.Sprint(i) {
					t.Fatalf("seed %d: frame %d is %s", seed, i, f.Payload)
				}
			}
			if broken := a.Stats().LinksDown; broken > 0 {
				t.Errorf("seed %d: the link broke %d times", seed, broken)
			}
		})
	}
}

func TestALostChunkBreaksTheLinkEvenIfNothingFollows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		a, links := open(t, tap{db, func(_ string, data []byte) bool { return len(data) < 10_000 }})
		b, got := open(t, db)
		began := time.Now()
		must(t, a.Send(b.Self(), peerlink.User, make([]byte, 10_000)))
		if err := links.UntilDown(t, b.Self()); !peerlink.Broke(err) || time.Since(began) > 3*second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		must(t, a.Send(b.Self(), peerlink.User, []byte("next")))
		if f := got.UntilFrames(t, 1)[0]; string(f.Payload) != "next" {
			t.Errorf("got %d bytes", len(f.Payload))
		}
	})
}

func TestChunksAreUnreadableWithoutASecretToo(t *testing.T) {
	db, payload := store.NewMemory(), []byte("a card's number")
	a, _ := open(t, tap{db, func(_ string, data []byte) bool {
		if bytes.Contains(data, payload) {
			t.Error("the database has the payload")
		}
		return true
	}})
	b, got := open(t, db)
	must(t, a.Send(b.Self(), peerlink.User, payload))
	got.UntilFrames(t, 1)
}

func TestAFrozenPeerAndALargeFrameDelayNoHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := faulty.New(1)
		conn := db.Connect(nil)
		frozen, gotFrozen := open(t, conn.Store().(driver.Relay))
		var backlog atomic.Int64
		a, _ := open(t, tap{connect(db), func(to string, data []byte) bool {
			time.Sleep(time.Duration(len(data)) * 200) // 5 MB a second
			if strings.HasPrefix(to, frozen.Self().Host) {
				backlog.Add(int64(len(data)))
			}
			return true
		}})
		b, got := open(t, connect(db))
		must(t, a.Send(frozen.Self(), peerlink.User, nil))
		gotFrozen.UntilFrames(t, 1)
		conn.CutOff(time.Now().Add(time.Hour))

		large := make([]byte, 16<<20)
		must(t, a.Send(frozen.Self(), peerlink.User, large), a.Send(b.Self(), peerlink.User, large))
		var beats sync.WaitGroup
		for i := range 100 {
			must(t, a.Send(b.Self(), peerlink.Control, []byte{byte(i)}))
			beats.Go(func() {
				time.Sleep(500 * time.Millisecond)
				for _, f := range got.Frames() {
					if bytes.Equal(f.Payload, []byte{byte(i)}) {
						return
					}
				}
				t.Errorf("heartbeat %d is late", i)
			})
			time.Sleep(300 * time.Millisecond)
		}
		beats.Wait()
		got.UntilFrames(t, 101)
		if bytes := backlog.Load(); bytes > 300<<10 {
			t.Errorf("%d bytes were stored for the frozen peer", bytes)
		}
	})
}
