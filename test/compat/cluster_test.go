package compat

import (
	"bytes"
	"context"
	"hash/fnv"
	"log/slog"
	"sync"
	"testing"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/wire"
)

// A tap is an in-memory transport that records the frames that nodes receive.
type tap struct {
	network transport.Transport
	mu      sync.Mutex
	frames  [][]byte
}

func (w *tap) Listen(ctx context.Context, c transport.Config, h peerlink.Handler) (transport.Endpoint, error) {
	return w.network.Listen(ctx, c, tappedHandler{h, w})
}

type tappedHandler struct {
	peerlink.Handler
	tap *tap
}

func (h tappedHandler) Receive(from troupe.ID, lane peerlink.Lane, payload []byte) {
	h.tap.mu.Lock()
	h.tap.frames = append(h.tap.frames, bytes.Clone(payload))
	h.tap.mu.Unlock()
	h.Handler.Receive(from, lane, payload)
}

func (h tappedHandler) Batch(from troupe.ID, lane peerlink.Lane) {
	if batches, ok := h.Handler.(peerlink.BatchHandler); ok {
		batches.Batch(from, lane)
	}
}

// wantStrings checks that the port received each text as a whole string. Both CBOR and the
// sharding protocol put the length of a short string in the byte before it.
func (w *tap) wantStrings(t *testing.T, port string, texts ...string) {
	t.Helper()
	const cborText = 0x60
	number := fnv.New32a()
	number.Write([]byte(port))
	w.mu.Lock()
	defer w.mu.Unlock()
	var received []byte
	for _, frame := range w.frames {
		if body, ok := bytes.CutPrefix(frame, number.Sum(nil)); ok {
			received = append(received, body...)
		}
	}
	for _, text := range texts {
		has := func(head int) bool { return bytes.Contains(received, append([]byte{byte(head)}, text...)) }
		if !has(len(text)) && !has(cborText+len(text)) {
			t.Errorf("port %s did not receive %q in %.700q", port, text, received)
		}
	}
}

// startPair starts a cluster of two nodes in a synctest bubble.
func startPair(t *testing.T, c troupe.Config) (first, second *troupe.Node, frames *tap) {
	t.Helper()
	frames = &tap{network: transport.NewMemory()}
	c.Name, c.Seeds, c.Transport = "bank", []string{"a:1"}, frames
	c.Log = slog.New(slog.DiscardHandler)
	start := func(address string) *troupe.Node {
		c.Listen = address
		node, err := troupe.Start(context.Background(), c)
		check(t, err)
		t.Cleanup(func() { check(t, node.Leave(context.Background())) })
		check(t, node.WhenUp(t.Context()))
		return node
	}
	return start("a:1"), start("b:1"), frames
}

// save asks an entity to store a value under Key, if Key is set.
type save struct {
	Key   string
	Reply actor.Reply[bool]
}

func (m save) WithReply(r actor.Reply[bool]) save { m.Reply = r; return m }

var saveProtocol = wire.MustProtocol[save](wire.Request("save", save{}))

func startSaver(*actor.Ctx[save]) (actor.Behavior[save], error) {
	return func(c *actor.Ctx[save], m save) error {
		if m.Key != "" {
			state, err := shard.StateOf(c)
			if err != nil {
				return err
			}
			if _, err := state.Put(c, m.Key, 0, []byte("saved")); err != nil {
				return err
			}
		}
		return m.Reply.Send(c, true)
	}, nil
}

func join(t *testing.T, n *troupe.Node, typ shard.Type[save]) *shard.Entities[save] {
	t.Helper()
	typ.Name, typ.Start, typ.Protocol = "account", startSaver, saveProtocol
	entities, err := shard.Join(n, typ)
	check(t, err)
	return entities
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
