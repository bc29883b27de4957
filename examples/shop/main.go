// Command shop sells from stock entities through a checkout workflow.
//
//	shop                  plays three orders on three nodes in one process
//	shop node I [flags]   runs one node with an HTTP API; -help lists the flags
package main

import (
	"flag"
	"log"
	"os"
	"time"

	"github.com/troupe-go/troupe/app"
	_ "github.com/troupe-go/troupe/app/otlp"
	_ "github.com/troupe-go/troupe/k8s"
	_ "github.com/troupe-go/troupe/manage/prometheus"
	_ "github.com/troupe-go/troupe/store/cassandra"
	_ "github.com/troupe-go/troupe/store/postgres"
	_ "github.com/troupe-go/troupe/store/sqlite"
)

func main() {
	if len(os.Args) > 1 {
		app.Main(new(shop).service())
	} else if err := play(os.Stdout); err != nil {
		log.Fatal("shop: ", err)
	}
}

func (s *shop) service() app.Service {
	return app.Service{Name: "shop", Flags: s.flags, Configure: s.check, Start: start(s.checkout, checkoutVersion, &s.startVersion)}
}

func (s *shop) flags(f *flag.FlagSet) {
	f.StringVar(&s.payments, "payments", "", "`URL` of the payment service (default: a stand-in that accepts every card)")
	f.DurationVar(&s.confirmWithin, "confirm-within", 15*time.Minute, "how long a paid order waits for its confirmation")
	f.IntVar(&s.startVersion, "checkout-version", 0, "the version of new orders; raise it to 1 once all nodes have this flag")
	f.Var(f.Lookup("store").Value, "journal", "same as -store")
}
