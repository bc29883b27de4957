package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
)

func init() {
	flag.BoolFunc("read-model", "only continue an ExactlyOnce projection; see read_model.go", func(string) error {
		only = playReadModel
		return nil
	})
}

// playReadModel writes a round of events before it joins the projection, one after, and one just before it crashes.
// The first round of generation 1 is history, which StartAtEnd skips.
func playReadModel(ctx context.Context, node *troupe.Node) {
	const round = 60
	doors := entity.EventSourced("door", func(*int, any) {}, entity.Event[int]("opened"))
	enter := entity.Method(doors, "enter", func(_ *int, c entity.Ctx, n int) (int, error) {
		c.Emit(n)
		return n, nil
	})
	client := must(doors.Join(node, entity.Sharding{Shards: 30}))
	enterAll := func() {
		for i := range round {
			must(enter(ctx, client, fmt.Sprint(i), 1))
		}
	}
	db := must(sql.Open("sqlite3", "file:"+*dir+"/app.db?_txlock=immediate&_pragma=busy_timeout(10000)"))
	must(db.ExecContext(ctx, `CREATE TABLE IF NOT EXISTS batches (events integer)`))
	config := projection.Config{Name: "visits", Workers: 1, StartAtEnd: true}
	config.Handler = projection.ExactlyOnce(db, func(ctx context.Context, tx *sql.Tx, events []projection.Event) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO batches VALUES ($1)`, len(events))
		return err
	}, nil)

	enterAll()
	visits := must(projection.Join(node, client, config))
	enterAll()
	check(visits.CatchUp(ctx))
	var handled int
	check(db.QueryRowContext(ctx, `SELECT sum(events) FROM batches`).Scan(&handled))
	equal("handled events", handled, round*(*generation*3-2))
	enterAll()
}
