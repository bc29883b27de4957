package e2e

import (
	"context"
	"database/sql"
	"fmt"

	_ "github.com/ncruces/go-sqlite3/driver"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
)

type (
	Shop struct{ Items int }
	Sold struct{ Items int }
)

var (
	shops = entity.EventSourced("shop", func(s *Shop, e any) { s.Items += e.(Sold).Items }, entity.Event[Sold]("sold"))
	sell  = entity.Method(shops, "sell", func(s *Shop, c entity.Ctx, items int) (int, error) {
		c.Emit(Sold{items})
		return s.Items, nil
	})
)

const salesTable = `CREATE TABLE sales (shop text PRIMARY KEY, items bigint)`

func addSales(ctx context.Context, tx *sql.Tx, events []projection.Event) error {
	for _, e := range events {
		if sold, ok := e.Value.(Sold); ok {
			_, err := tx.ExecContext(ctx, `INSERT INTO sales VALUES ($1, $2)
				ON CONFLICT (shop) DO UPDATE SET items = sales.items + excluded.items`, e.Entity, sold.Items)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func clearSales(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, `DELETE FROM sales`)
	return err
}

func joinSales(node *troupe.Node, client *entity.Client[Shop], db *sql.DB) (*projection.Projection, error) {
	return projection.Join(node, client, projection.Config{
		Name:    "sales",
		Handler: projection.ExactlyOnce(db, addSales, clearSales),
	})
}

func Example() {
	ctx := context.Background()
	db := must(sql.Open("sqlite3", ":memory:"))
	defer db.Close()
	db.SetMaxOpenConns(1)
	must(db.ExecContext(ctx, salesTable))

	node := must(troupe.Start(ctx, troupe.Config{Store: store.NewMemory()}))
	defer node.Kill()
	ctx = must(entity.Join(ctx, node, entity.Sharding{}, shops))
	sales := must(joinSales(node, shops.From(ctx), db))

	must(sell(ctx, shops, "oslo", 2))
	must(sell(ctx, shops, "lima", 5))
	check(sales.CatchUp(ctx))
	var total int
	check(db.QueryRowContext(ctx, `SELECT sum(items) FROM sales`).Scan(&total))
	fmt.Println("total:", total)

	for e, err := range projection.Events(ctx, shops, "oslo", 0) {
		fmt.Println(e.Seq, e.Name, e.Value, err)
	}
	// Output:
	// total: 7
	// 1 sold {2} <nil>
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
