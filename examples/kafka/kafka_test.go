package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
)

const maxRecord = 4 << 20 // more than a durable message may have

func TestEachRecordTakesEffectOnceThroughCrashes(t *testing.T) {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	check(t, err)
	defer broker.Close()
	consumeThroughCrashes(t, broker.ListenAddrs()[0])
}

func consumeThroughCrashes(t *testing.T, address string) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ProducerBatchMaxBytes(maxRecord), kgo.ConsumeTopics(rejectedTopic, eventsTopic))
	check(t, err)
	defer client.Close()
	createTopics(ctx, t, client)
	send := func(wallet, value string) {
		check(t, client.ProduceSync(ctx, &kgo.Record{Topic: paymentsTopic, Key: []byte(wallet), Value: []byte(value)}).FirstErr())
	}
	send("ann", `{"id":"a","cents":1}`)
	send("ann", `{"id":"a","cents":1}`) // the producer has repeated it
	send("ann", `not JSON`)
	send("", `{"cents":5}`)
	send("ann", `{"cents":5,"note":"`+strings.Repeat("x", 2<<20)+`"}`)
	send(strings.Repeat("x", 5000), `{"cents":5}`)
	send("ann", `{"cents":10}`)
	send("ann", `{"cents":10}`)          // without an ID, it is another payment
	send("ann", `{"id":"a","cents":77}`) // another payment with an ID that was used

	// Each of these nodes stores the batch, and crashes before its offset's commit reaches the broker.
	db := store.NewMemory()
	for range 2 {
		if err := runNode(ctx, t, db, address, true, func(context.Context) {}); err == nil {
			t.Fatal("the node has not crashed")
		}
	}

	send("ann", `{"cents":100}`)
	check(t, runNode(ctx, t, db, address, false, func(ctx context.Context) {
		events, rejected := readOutput(ctx, t, client)
		if want := map[string]uint32{"1": 1, "2": 10, "3": 10, "4": 100}; !maps.Equal(events, want) {
			t.Errorf("the published cents by sequence number are %v, want %v", events, want)
		}
		// Three copies show that each node has read the records again.
		if want := map[string]int{"payments/0/2": 3, "payments/0/3": 3, "payments/0/4": 3, "payments/0/5": 3}; !maps.Equal(rejected, want) {
			t.Errorf("set aside: %v, want %v", rejected, want)
		}
		if w, err := Balance(ctx, Wallets, "ann", entity.None{}); w.Cents != 121 || err != nil {
			t.Errorf("ann has %d cents, %v; want 121", w.Cents, err)
		}
		awaitCommit(ctx, t, client, 10)
	}))
}

// runNode runs a node until it crashes at its first commit of offsets, or else until use returns.
func runNode(ctx context.Context, t *testing.T, db store.Store, address string, crashes bool, use func(context.Context)) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var c app.Config
	c.Node.Store, c.Node.Log, c.Sharding.Shards = db, slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})), 4
	return app.Run(ctx, c, func(ctx context.Context, n *app.Node) (http.Handler, error) {
		options := []kgo.Opt{kgo.SeedBrokers(address), kgo.SessionTimeout(6 * time.Second), kgo.HeartbeatInterval(time.Second)}
		if crashes {
			crash := &crash{kill: sync.OnceFunc(n.Kill)}
			options = append(options, kgo.Dialer(crash.dial))
		} else {
			n.Go("test", func(ctx context.Context) error {
				defer stop()
				use(ctx)
				return nil
			})
		}
		return start(ctx, n, options...)
	})
}

// A crash kills a node when it sends a commit of offsets. From then on, nothing of the node reaches the broker.
type crash struct {
	kill     func()
	happened atomic.Bool
}

var errCrashed = errors.New("the node has crashed")

func (c *crash) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return crashingConn{conn, c}, nil
}

type crashingConn struct {
	net.Conn
	*crash
}

// Write takes one whole request, whose kind follows its length.
func (c crashingConn) Write(request []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.OffsetCommit {
		c.happened.Store(true)
		c.kill()
	}
	if c.happened.Load() {
		return 0, errCrashed
	}
	return c.Conn.Write(request)
}

// readOutput reads until the last payment's event and all rejections have arrived. It deduplicates the events as a consumer must.
func readOutput(ctx context.Context, t *testing.T, client *kgo.Client) (events map[string]uint32, rejected map[string]int) {
	events, rejected = map[string]uint32{}, map[string]int{}
	for !slices.Contains(slices.Collect(maps.Values(events)), 100) || rejected["payments/0/5"] < 3 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Errorf("read the output: %v", err)
			break
		}
		for _, r := range fetches.Records() {
			var e Credited
			if r.Topic == rejectedTopic {
				rejected[string(r.Key)]++
			} else if err := json.Unmarshal(r.Value, &e); err != nil || string(r.Key) != "ann" {
				t.Errorf("an event of %.20q has the value %s", r.Key, r.Value)
			} else {
				events[string(r.Headers[1].Value)] = e.Cents
			}
		}
	}
	return events, rejected
}

func awaitCommit(ctx context.Context, t *testing.T, client *kgo.Client, want int64) {
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Group, request.Topics = "wallets", []kmsg.OffsetFetchRequestTopic{{Topic: paymentsTopic, Partitions: []int32{0}}}
	for {
		response, err := request.RequestWith(ctx, client)
		if err != nil {
			t.Errorf("the offset %d was not committed: %v", want, err)
			return
		}
		if len(response.Topics) > 0 && response.Topics[0].Partitions[0].Offset == want {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func createTopics(ctx context.Context, t *testing.T, client *kgo.Client) {
	request := kmsg.NewPtrCreateTopicsRequest()
	for _, name := range []string{paymentsTopic, rejectedTopic, eventsTopic} {
		request.Topics = append(request.Topics, kmsg.CreateTopicsRequestTopic{
			Topic: name, NumPartitions: 1, ReplicationFactor: 1,
			Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "max.message.bytes", Value: new(fmt.Sprint(maxRecord))}},
		})
	}
	response, err := request.RequestWith(ctx, client)
	check(t, err)
	for _, topic := range response.Topics {
		if topic.ErrorCode != 0 {
			t.Fatalf("create %s: error code %d", topic.Topic, topic.ErrorCode)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
