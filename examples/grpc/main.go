// Grpc serves wallets over gRPC, gRPC-Web and the Connect protocol, on the application's port.
//
//	go run ./examples/grpc
//	curl localhost:8080/wallet.v1.WalletService/Pay -H 'Content-Type: application/json' \
//		-H 'Authorization: Bearer ann-token' -H 'Idempotency-Key: a' -d '{"cents":250}'
//
// docs/guides/kafka-and-grpc.md explains the code.
package main

import (
	"context"
	"flag"
	"net/http"

	"connectrpc.com/connect"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/examples/grpc/walletpb"
	_ "github.com/troupe-go/troupe/store/sqlite"
)

var service = app.Service{
	Name:  "grpc-wallet",
	Flags: func(flags *flag.FlagSet) { _ = flags.Set("http-h2c", "true") }, // gRPC needs HTTP/2; the flag exists
	Start: start,
}

func main() { app.Main(service) }

func start(ctx context.Context, n *app.Node) (http.Handler, error) {
	mux, intercept := http.NewServeMux(), connect.WithInterceptors(interceptor{n.Log()})
	mux.Handle(walletpb.NewWalletServiceHandler(server{running: ctx}, intercept, connect.WithReadMaxBytes(256<<10)))
	_, err := entity.Join(ctx, n.Node, n.Sharding, Wallets)
	return withController(mux), err
}
