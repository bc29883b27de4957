package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/driver"
)

// insertEntities stores n entities of a type, each with a snapshot of that name. IDs have no order.
func insertEntities(ctx context.Context, typ, name string, origin, n int) {
	conn := must(pgx.Connect(ctx, *url))
	defer conn.Close(ctx)
	must(conn.Exec(ctx, `INSERT INTO `+pgx.Identifier{*schema, "journal_snapshots"}.Sanitize()+` (cluster, type, entity, seq, origin, checksum, name, data)
		SELECT 'list', $1, md5(i::text), 2, $2, 0, $3, '' FROM generate_series(1, $4::int) i`, typ, origin, name, n))
}

func listing(ctx context.Context) {
	node, stop := start(ctx, "list", open(ctx))
	defer stop()
	page := func(typ string, n int) (milliseconds float64) {
		insertEntities(ctx, typ, "state", 0, n)
		client := must(entity.Stored[int](typ).Join(node))
		var rounds []float64
		for range 201 {
			began, listed := time.Now(), 0
			for _, err := range client.IDs(ctx, fmt.Sprintf("%04x", rand.IntN(0xf000))) {
				check(err)
				listed++
				if listed == driver.MaxPage {
					break
				}
			}
			if listed != driver.MaxPage {
				panic("the page is incomplete")
			}
			rounds = append(rounds, time.Since(began).Seconds()*1e3)
		}
		return median(rounds)
	}
	few := page("few", 100_000)
	many := page("many", 1_000_000)
	fmt.Printf("a page of 1,000 IDs among 100,000: %.2f ms; among a million: %.2f ms; ratio %.2f\n", few, many, many/few)
}

func purging(ctx context.Context) {
	const deleted = 100_000
	db := open(ctx)
	defer db.Close()
	insertEntities(ctx, "gone", "(deleted)", 2, deleted)
	began, total := time.Now(), 0
	for after, more := "", true; more; more = after != "" {
		next, purged, err := db.Purge(ctx, driver.TypeID{Cluster: "list", Type: "gone"}, after, driver.MaxPage, began)
		check(err)
		after, total = next, total+purged
	}
	fmt.Printf("purged %d of %d deleted entities: %.0f a second without pauses\n", total, deleted, float64(total)/time.Since(began).Seconds())
}
