// Command account keeps bank accounts as event-sourced entities.
//
//	account          plays a payment and a crash on five nodes in one process
//	account node I   runs one node with an HTTP API
package main

import (
	"context"
	"flag"
	"log"
	"log/slog"
	"net/http"
	"os"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/app"
	_ "github.com/troupe-go/troupe/app/otlp"
	_ "github.com/troupe-go/troupe/k8s"
	_ "github.com/troupe-go/troupe/manage/prometheus"
	_ "github.com/troupe-go/troupe/store/cassandra"
	_ "github.com/troupe-go/troupe/store/postgres"
)

const usage = `Usage:
  account                  play a payment and a crash on five nodes
  account node I [flags]   run one node`

var service = app.Service{Name: "account", Usage: usage, Flags: flags, AllowUnknownVariables: true, Start: start}

func flags(f *flag.FlagSet) {
	f.Var(f.Lookup("store").Value, "journal", "`database` instead of -store; on Cassandra statements need -sql")
	open := f.Lookup("manage-require-token")
	open.Usage = "require the token for everything except health and metrics"
	_ = open.Value.Set("false") // a valid value
}

func start(ctx context.Context, n *app.Node) (http.Handler, error) {
	client, err := accounts.Join(n.Node, n.Sharding)
	if err != nil {
		return nil, err
	}
	return withStatements(ctx, routes(client), n, client)
}

func main() {
	if len(os.Args) > 1 {
		app.Main(service)
		return
	}
	ctx, stop := troupe.UntilSignal(context.Background(), slog.Default())
	defer stop()
	if err := play(ctx, os.Stdout); err != nil {
		log.Fatal(err)
	}
}
