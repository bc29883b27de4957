package postgres_test

import (
	"context"
	"fmt"
	"os"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe/store/postgres"
)

// A deployment step migrates as the schema's owner. Nodes then need no right to create tables.
func ExampleMigrate() {
	ctx := context.Background()
	if err := postgres.Migrate(ctx, postgres.Config{URL: os.Getenv("ADMIN_DATABASE_URL")}); err != nil {
		panic(err)
	}

	db, err := postgres.Open(ctx, postgres.Config{URL: os.Getenv("DATABASE_URL"), NoMigrate: true})
	if err != nil {
		panic(err)
	}
	defer db.Close()
	fmt.Println("ready") // pass db as troupe.Config.Store
}

// The store can connect as the application's pool does. It uses connections of its own.
func ExampleOpen_pool() {
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		panic(err)
	}
	defer pool.Close()

	db, err := postgres.Open(ctx, postgres.Config{Pool: pool})
	if err != nil {
		panic(err)
	}
	defer db.Close() // leaves the pool open
	fmt.Println("ready")
}
