package inbound

import (
	"bytes"
	"testing"

	"github.com/troupe-go/troupe/internal/cluster/call"
)

func TestTheCopiesOfASlabDoNotOverlap(t *testing.T) {
	p := &Peer{follower: new(call.Follower)}
	for name, slab := range map[string]*Slab{"none": nil, "too small": p.NewSlab(2, 20), "large": p.NewSlab(16, 4096)} {
		sizes := []int{7, 0, maxShared + 1, 13, 1, maxShared}
		var copies [][]byte
		requests := map[*Request]bool{}
		for i, size := range sizes {
			payload := bytes.Repeat([]byte{byte(i + 1)}, size)
			copies = append(copies, slab.Copy(payload))
			clear(payload)
			requests[slab.newRequest()] = true
		}
		for _, own := range copies {
			_ = append(own, 0xff)
		}
		for i, own := range copies {
			if want := bytes.Repeat([]byte{byte(i + 1)}, sizes[i]); !bytes.Equal(own, want) {
				t.Errorf("%s: copy %d is %x, want %x", name, i, own, want)
			}
		}
		if len(requests) != len(sizes) {
			t.Errorf("%s: there are %d distinct requests, want %d", name, len(requests), len(sizes))
		}
	}
}

func TestASenderWithABacklogGetsNoSlab(t *testing.T) {
	p := &Peer{follower: new(call.Follower)}
	var last int32
	for token := range uint64(maxLasting) {
		last = p.open.add(token+1, 0)
	}
	if p.NewSlab(2, 100) != nil {
		t.Errorf("there is a slab although %d requests are open", maxLasting)
	}
	p.open.remove(last, maxLasting)
	if p.NewSlab(2, 100) == nil {
		t.Error("there is no slab although the backlog has shrunk")
	}
}
