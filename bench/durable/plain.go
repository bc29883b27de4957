package main

import (
	"context"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/fxamacker/cbor/v2"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe/store/driver"
)

// plain is the reference: prepared statements, one index, no fencing and no deduplication.
type plain struct {
	pool *pgxpool.Pool
	seq  atomic.Int64
}

func newPlain(schema string) *plain {
	config := must(pgxpool.ParseConfig(*databaseURL))
	config.ConnConfig.RuntimeParams["search_path"] = schema
	p := &plain{pool: must(pgxpool.NewWithConfig(context.Background(), config))}
	p.exec(`DO 'BEGIN ASSERT current_setting(''fsync'')::bool, ''fsync is off''; END'`)
	p.exec(`CREATE TABLE plain (entity text, seq bigint, data bytea, PRIMARY KEY (entity, seq))`)
	return p
}

func (p *plain) exec(sql string, args ...any) { must(p.pool.Exec(context.Background(), sql, args...)) }

// batches has one writer insert all that queued up during its previous commit.
func (p *plain) batches(w workload) float64 {
	queue, done := make(chan int, w.callers), make([]sync.WaitGroup, w.callers)
	defer close(queue)
	go func() {
		for first := range queue {
			callers := []int{first}
			for len(queue) > 0 {
				callers = append(callers, <-queue)
			}
			p.insert(callers)
			for _, i := range callers {
				done[i].Done()
			}
			runtime.Gosched()
		}
	}()
	return rate(w.callers, func(i int) {
		done[i].Add(1)
		queue <- i
		done[i].Wait()
	})
}

func (p *plain) insert(callers []int) {
	ids, seqs, data := make([]string, len(callers)), make([]int64, len(callers)), make([][]byte, len(callers))
	for i, caller := range callers {
		ids[i], seqs[i], data[i] = strconv.Itoa(caller), p.seq.Add(1), []byte(payload)
	}
	p.exec(`INSERT INTO plain SELECT * FROM unnest($1::text[], $2::bigint[], $3::bytea[])`, ids, seqs, data)
}

func (p *plain) replay() {
	rows := must(p.pool.Query(context.Background(),
		`SELECT seq, name, data FROM journal_events WHERE cluster = 'bench' AND type = 'counter' AND entity = 'history' ORDER BY seq`))
	var r driver.Record
	must(pgx.ForEachRow(rows, []any{&r.Seq, &r.Name, &r.Data}, func() error { return cbor.Unmarshal(r.Data, new(event)) }))
}

func (p *plain) events() (n int64) {
	check(p.pool.QueryRow(context.Background(), `SELECT count(*) FROM journal_events`).Scan(&n))
	return n
}

// growTenfold adds nine copies of each entity's history under neighboring IDs.
func (p *plain) growTenfold() {
	p.exec(`INSERT INTO journal_events (cluster, type, entity, seq, shard, position, checksum, name, data)
		SELECT cluster, type, entity || '/' || i, seq, shard + i * 1000000, position, checksum, name, data
		FROM generate_series(1, 9) i, LATERAL (SELECT * FROM journal_events WHERE i > 0 OFFSET 0) e`)
	p.exec(`CHECKPOINT`)
}
