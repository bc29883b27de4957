// Kafka credits wallets with the payments in one topic, and publishes the wallets' events to another.
//
//	go run ./examples/kafka -brokers localhost:9092
//
// Create the topics payments, payments-rejected and wallet-events first. docs/guides/kafka-and-grpc.md explains the code.
package main

import (
	"context"
	"flag"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/projection"
	_ "github.com/troupe-go/troupe/store/sqlite"
)

func main() {
	var brokers string
	app.Main(app.Service{
		Name: "kafka-wallet",
		Flags: func(flags *flag.FlagSet) {
			flags.StringVar(&brokers, "brokers", "localhost:9092", "the addresses of Kafka brokers, separated by commas")
		},
		Start: func(ctx context.Context, n *app.Node) (http.Handler, error) {
			return start(ctx, n, kgo.SeedBrokers(strings.Split(brokers, ",")...))
		},
	})
}

func start(ctx context.Context, n *app.Node, options ...kgo.Opt) (http.Handler, error) {
	// Without this option, a broker that does not answer would hold the projection beyond its timeout.
	producer, err := kgo.NewClient(append([]kgo.Opt{kgo.AllowIdempotentProduceCancellation()}, options...)...)
	if err != nil {
		return nil, err
	}
	go func() {
		<-n.Done() // the projection runs until the node has left
		producer.Close()
	}()
	entity.Provide(n.Node, producer)
	entity.Provide(n.Node, n.Log())

	n.Go("payments", func(ctx context.Context) error { return consume(ctx, options) })
	published := projection.Config{Name: "to-kafka", Handler: projection.AtLeastOnce(publish, nil)}
	api := gateway.New(gateway.AllowAll)
	gateway.Get(api, "/wallets/{id}", Wallets, Balance)
	_, err = entity.Join(ctx, n.Node, n.Sharding, Wallets, projection.Of(Wallets, published), api)
	return api, err
}
