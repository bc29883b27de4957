package transport

import (
	"io"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// The order in which a fault wakes readers must be the same in every run of a seed.
func TestMemoryFaultsReachTheOldestConnectionFirst(t *testing.T) {
	a, b := member.Address{Host: "a", Port: 1}, member.Address{Host: "b", Port: 1}
	for name, fault := range map[string]func(*Memory, member.Address, member.Address){"Cut": (*Memory).Cut, "Reset": (*Memory).Reset} {
		m := NewMemory()
		var streams []*stream
		for range 32 {
			near, _ := m.pair(a, b)
			near.out.mu.Lock() // the fault waits here until it is this connection's turn
			streams = append(streams, near.out)
		}
		var injecting sync.WaitGroup
		injecting.Go(func() { fault(m, a, b) })
		for i, s := range streams {
			changed := s.changed
			s.mu.Unlock()
			select {
			case <-changed:
			case <-time.After(30 * time.Second):
				t.Fatalf("%s waits for a later connection before number %d", name, i)
			}
		}
		injecting.Wait()
	}
}

func TestMemoryHealsAConnectionThatWasClosedDuringTheCut(t *testing.T) {
	a, b := member.Address{Host: "a", Port: 1}, member.Address{Host: "b", Port: 1}
	m := NewMemory()
	near, far := m.pair(a, b)
	m.Cut(a, b)
	_, _ = near.Write([]byte("goodbye"))
	near.Close()
	m.Heal(a, b)
	_ = far.SetReadDeadline(time.Now().Add(30 * time.Second))
	if got, err := io.ReadAll(far); string(got) != "goodbye" || err != nil {
		t.Errorf("read %q, %v; want the goodbye and the end", got, err)
	}
}

func (m *Memory) openConns() (n int) {
	for _, conns := range m.conns {
		n += len(conns)
	}
	return n
}
