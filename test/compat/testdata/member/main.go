// Member is a node without entities, which is built against both the previous release and the working tree.
// It prints its address once it is up, and leaves at the end of its input. If the node ends before that, the
// program prints the error and fails.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/transport"
)

func main() {
	slog.SetLogLoggerLevel(slog.LevelWarn)
	ctx := context.Background()
	node, err := troupe.Start(ctx, configure(ctx))
	check(err)
	check(node.WhenUp(ctx))
	fmt.Println(node.ID().Address)
	go func() {
		_, err := io.Copy(io.Discard, os.Stdin)
		check(err)
		check(node.Leave(ctx))
	}()
	<-node.Done()
	check(node.Err())
}

func configure(ctx context.Context) troupe.Config {
	c := troupe.Config{Name: "members"}
	database := flag.String("store", "", "a PostgreSQL URL or an SQLite file; empty for none")
	relayed := flag.Bool("relayed", false, "link through the database")
	seeds := flag.String("seeds", "", "addresses, separated by commas")
	flag.StringVar(&c.Listen, "listen", "", "Config.Listen")
	flag.StringVar(&c.Advertise, "advertise", "", "Config.Advertise")
	flag.StringVar(&c.DataCenter, "data-center", "", "Config.DataCenter")
	flag.BoolVar(&c.CallOnly, "call-only", false, "Config.CallOnly")
	flag.BoolVar(&c.JoinAnyway, "join-anyway", false, "Config.JoinAnyway")
	flag.DurationVar(&c.Times.Heartbeat, "heartbeat", 0, "a setting on which all members must agree")
	flag.Parse()
	if *seeds != "" {
		c.Seeds = strings.Split(*seeds, ",")
	}
	if *database != "" {
		db, err := open(ctx, *database)
		check(err)
		c.Store = db
	}
	if *relayed {
		c.Transport = transport.Relay{Store: c.Store.(driver.Relay)}
	}
	return c
}

func open(ctx context.Context, database string) (store.Store, error) {
	if strings.HasPrefix(database, "postgres") {
		return postgres.Open(ctx, postgres.Config{URL: database})
	}
	return sqlite.Open(ctx, sqlite.Config{Path: database})
}

func check(err error) {
	if err != nil {
		log.Fatal("the node has failed: ", err)
	}
}
