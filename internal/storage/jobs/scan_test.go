package jobs

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

// Messages are added, deleted and woken at random, among long ranges of dormant ones.
func TestScanVisitsEveryStoredMessageAndNoDeletedOneThatIsAwake(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var scan Scan
	var stored, visited []int64
	awake := map[int64]bool{}
	listing := Listing{
		MaxAge: time.Hour,
		Page: func(_ context.Context, after driver.Position, limit int) (page []driver.Message, _ error) {
			from, _ := slices.BinarySearch(stored, after.ID+1)
			for _, id := range stored[from:min(from+limit, len(stored))] {
				page = append(page, driver.Message{Position: driver.Position{ID: id}})
			}
			return page, nil
		},
		IsDormant: func(m driver.Message) bool { return !awake[m.ID] },
		Visit: func(m driver.Message) bool {
			visited = append(visited, m.ID)
			return true
		},
	}
	read, total := 0, 0
	for round := range int64(40) {
		for i := range int64(400) {
			stored = append(stored, 1+400*round+i)
		}
		at := random.IntN(len(stored))
		awake[stored[at]] = round%2 == 0
		stored = slices.Delete(stored, at, min(at+random.IntN(3), len(stored)))
		visited = nil
		p := Job{}.Begin(t.Context(), nil)
		err := scan.List(p, listing)
		visited = slices.DeleteFunc(visited, func(id int64) bool {
			_, exists := slices.BinarySearch(stored, id)
			return !exists && !awake[id]
		})
		if err != nil || !slices.Equal(visited, stored) {
			t.Fatalf("round %d visits %d messages (%v), want the %d stored ones in order", round, len(visited), err, len(stored))
		}
		read, total = read+p.Rows, total+len(stored)
	}
	if read > total/4 {
		t.Errorf("the scans have read %d of %d rows, want at most a quarter", read, total)
	}
}
