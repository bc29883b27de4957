package ringcalls

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

// slowQueue takes a second for each batch, and records it with the error of its context.
func slowQueue(batches *[]string) *Queue[int] {
	return &Queue[int]{Max: 5, Run: func(ctx context.Context, items []int) {
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
		*batches = append(*batches, fmt.Sprint(items, ctx.Err()))
	}}
}

func TestCallersOfABatchAreIndependent(t *testing.T) {
	const short, long = 1500 * time.Millisecond, time.Hour
	for _, tt := range []struct {
		name     string
		timeouts []time.Duration // the first call runs alone
		want     string
	}{
		{"batches are bounded, and the newest calls go first", []time.Duration{long, long, long, long, long}, "[[0] <nil> [2 3 4] <nil> [1] <nil>]"},
		{"one caller gives up", []time.Duration{long, short, long}, "[[0] <nil> [1 2] <nil>]"},
		{"all callers give up", []time.Duration{long, short, short}, "[[0] <nil> [1 2] context canceled]"},
		{"a waiting call is withdrawn", []time.Duration{long, time.Millisecond, long}, "[[0] <nil> [2] <nil>]"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var batches []string
				var callers sync.WaitGroup
				q := slowQueue(&batches)
				for i, timeout := range tt.timeouts {
					callers.Go(func() {
						ctx, cancel := context.WithTimeout(t.Context(), timeout)
						defer cancel()
						err := q.Do(ctx, driver.TypeID{Type: strconv.Itoa(i)}, i, 2)
						if timeout == long && err != nil || timeout != long && !errors.Is(err, context.DeadlineExceeded) {
							t.Errorf("call %d with a timeout of %v = %v", i, timeout, err)
						}
					})
					synctest.Wait()
				}
				callers.Wait()
				synctest.Wait()
				if got := fmt.Sprint(batches); got != tt.want {
					t.Errorf("batches = %s, want %s", got, tt.want)
				}
			})
		})
	}
}
