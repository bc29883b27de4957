//go:build acceptance

package cassandra_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/entity"
)

type noted struct{ Data []byte }

var (
	logs = entity.EventSourced("log", func(n *int, _ any) { *n++ }, entity.Event[noted]("noted"))
	note = entity.Method(logs, "note", func(n *int, c entity.Ctx, data []byte) (int, error) { c.Emit(noted{data}); return *n, nil })
)

// BenchmarkAppend is described in bench/README.md.
func BenchmarkAppend(b *testing.B) {
	k, ctx, data := startServer(b), context.Background(), make([]byte, 100)
	session, client := k.open(b).Session(), must(logs.Join(k.node(b)))
	must(0, session.Query(`CREATE TABLE test.plain (id int, seq bigint, epoch bigint STATIC, head bigint STATIC, event blob, PRIMARY KEY (id, seq))`).Exec())
	var heads [64]int64
	for id := range heads {
		must(0, session.Query(`INSERT INTO test.plain (id, epoch, head) VALUES (?, 1, 0)`, id).Exec())
	}
	var key atomic.Int64
	systems := []func(id int){
		func(id int) {
			heads[id]++
			applied, it, err := session.Batch(gocql.UnloggedBatch).
				Query(`UPDATE test.plain SET head = ? WHERE id = ? IF epoch = 1 AND head = ?`, heads[id], id, heads[id]-1).
				Query(`INSERT INTO test.plain (id, seq, event) VALUES (?, ?, ?)`, id, heads[id], data).MapExecCAS(map[string]any{})
			if err != nil || !applied || it.Close() != nil {
				b.Errorf("plain batch: %v, %v", applied, err)
			}
		},
		func(id int) { must(note(ctx, client, fmt.Sprint(id), data)) },
		func(id int) {
			must(note(entity.WithKey(ctx, fmt.Sprint(key.Add(1))), client, fmt.Sprint("k", id), data))
		},
	}
	fmt.Println("| Entities | Plain batches/s | Commands/s | Ratio | With keys/s | Ratio |")
	for _, callers := range []int{len(heads), 1} {
		const rounds = 6
		var mean [3]float64
		for round := -1; round < rounds; round++ { // the first warms up
			for i, call := range systems {
				if r := rate(callers, call); round >= 0 {
					mean[i] += r / rounds
				}
			}
		}
		fmt.Printf("| %d | %.0f | %.0f | %.2f | %.0f | %.2f |\n", callers, mean[0], mean[1], mean[1]/mean[0], mean[2], mean[2]/mean[0])
	}
}

func rate(callers int, call func(id int)) float64 {
	var calls atomic.Int64
	var all sync.WaitGroup
	began := time.Now()
	for id := range callers {
		all.Go(func() {
			for ; time.Since(began) < 1800*time.Millisecond; calls.Add(1) {
				call(id)
			}
		})
	}
	all.Wait()
	return float64(calls.Load()) / time.Since(began).Seconds()
}
