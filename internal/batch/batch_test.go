package batch

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestQueueGroupsSplitsAndCancels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ran [][]int
		q := Queue[int]{Run: func(items []int) { ran = append(ran, items); time.Sleep(time.Second) }}
		running := q.Add(1, 0)
		synctest.Wait()
		q.Add(2, 0)
		waiting := q.Add(3, 0)
		q.Add(4, MaxBytes)
		if q.Cancel(running) || !q.Cancel(waiting) || !q.Cancel(q.Add(5, 0)) {
			t.Error("exactly the waiting requests must be cancellable")
		}
		if err := q.Do(t.Context(), 6, 0); err != nil || fmt.Sprint(ran) != "[[1] [2 4] [6]]" {
			t.Errorf("ran %v, error %v", ran, err)
		}
	})
}
