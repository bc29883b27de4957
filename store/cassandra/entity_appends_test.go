package cassandra

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Each letter is a caller with one group, and each write takes a second.
func TestWaitingAppendsShareAWrite(t *testing.T) {
	for _, tt := range []struct {
		callers string
		failing int // the number of a write
		want    string
	}{
		{"abcd", 0, "[a bcd] [1 2 2 2]"},
		{"abcb", 0, "[a bc] [1 2 2 2]"},
		{"abcd", 2, "[a bcd cd] [1 0 3 3]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var a appends[int]
			var writes []string
			write := func(groups []group) (int, error) {
				names := ""
				for _, g := range groups {
					names += g.token.Name
				}
				writes = append(writes, names)
				time.Sleep(time.Second)
				if len(writes) == tt.failing {
					return 0, errors.New("lost")
				}
				return len(writes), nil
			}
			results := make([]int, len(tt.callers))
			var callers sync.WaitGroup
			for i, name := range tt.callers {
				callers.Go(func() {
					results[i], _ = a.do(t.Context(), partition{}, []group{{token: token{Name: string(name)}}}, write)
				})
				synctest.Wait()
			}
			callers.Wait()
			if got := fmt.Sprint(writes, results); got != tt.want {
				t.Errorf("%+v: got writes and results %s", tt, got)
			}
			if left := len(a.callers) + len(a.turns.InUse); left > 0 {
				t.Errorf("%+v: %d entries are left", tt, left)
			}
		})
	}
}
