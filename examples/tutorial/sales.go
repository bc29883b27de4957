package main

import (
	"context"
	"database/sql"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/projection"
)

func countSales(ctx context.Context, tx *sql.Tx, events []projection.Event) error {
	for _, event := range events {
		var lines []Line
		var change int
		switch e := event.Value.(type) {
		case Ordered:
			lines, change = e.Lines, 1
		case Returned:
			lines, change = e.Lines, -1
		}
		for _, line := range lines {
			_, err := tx.ExecContext(ctx, `INSERT INTO sales VALUES ($1, $2)
				ON CONFLICT (item) DO UPDATE SET sold = sales.sold + excluded.sold`, line.Item, change)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

type Sales struct {
	Sold int `json:"sold"`
}

func salesReport(ctx context.Context, n *app.Node, api *gateway.API) (entity.Joinable, error) {
	db, err := n.SQL()
	if err != nil {
		return nil, err
	}
	gateway.Query(api, "/staff/sales/{item}", func(ctx context.Context, item string, _ entity.None) (s Sales, err error) {
		err = db.QueryRowContext(ctx, `SELECT coalesce(sum(sold), 0) FROM sales WHERE item = $1`, item).Scan(&s.Sold)
		return s, err
	})
	sales := projection.Config{Name: "sales", Workers: 1, Handler: projection.ExactlyOnce(db, countSales, nil)}
	return projection.Of(Carts, sales), app.CreateTables(ctx, db, `CREATE TABLE IF NOT EXISTS sales (item text PRIMARY KEY, sold integer)`)
}
