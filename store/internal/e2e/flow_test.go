//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver/flow"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func TestDEL02(t *testing.T) {
	onEveryStore(t, func(t *testing.T, db store.Store) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		n, s := startNode(t, db), flow.Stream[int]{Name: strings.Repeat("é/'", 50), Durable: true}
		var mu sync.Mutex
		var got []int
		consume := func() *flow.Consumer {
			c, err := s.Consume(ctx, n, func(_ context.Context, m flow.Message[int]) error {
				mu.Lock()
				defer mu.Unlock()
				got = append(got, m.Value)
				return nil
			})
			must(t, err)
			return c
		}
		produce := func() *flow.Producer[int] {
			p, err := s.Produce(ctx, n)
			must(t, err)
			return p
		}
		send := func(p *flow.Producer[int], values ...int) {
			for _, v := range values {
				if seq, err := p.Send(ctx, v); err != nil || seq != uint64(v) {
					t.Fatalf("Send(%d) = %d, %v", v, seq, err)
				}
			}
		}

		consumer, p := consume(), produce()
		send(p, 1, 2, 3, 4, 5)
		must(t, p.Flush(ctx))
		p.Close()
		p = produce()
		send(p, 6)
		must(t, p.Flush(ctx))

		consumer.Close()
		send(p, 7, 8)
		next := produce()
		if _, err := p.Send(ctx, -1); !errors.Is(err, store.ErrStaleEpoch) || !errors.Is(err, flow.ErrClosed) {
			t.Fatalf("Send of a replaced producer = %v", err)
		}
		consume()
		must(t, next.Flush(ctx))
		left, err := db.Load(ctx, driver.TypeID{Cluster: n.Name(), Type: "troupe.flow"}, []driver.Query{{Entity: s.Name, Limit: 9}})
		must(t, err)
		mu.Lock()
		defer mu.Unlock()
		if got, want := fmt.Sprint(got, left[0].Head, left[0].Events), "[1 2 3 4 5 6 7 8] 8 []"; got != want {
			t.Errorf("consumed, head and stored events: %s, want %s", got, want)
		}
	})
}
