// Package app runs one node as a service. [Main] reads the settings from flags and TROUPE_*
// variables, opens the store, joins the cluster, serves the application's handler beside the
// management API, and shuts down in order on a signal. With no settings it runs on the loopback
// interface with a SQLite file. Run the program with -help to list the settings.
//
// With the first import below, this service answers "curl localhost:8080/counters/visits -d 5":
//
//	func main() {
//		counters := entity.Stored[int]("counter")
//		add := entity.Method(counters, "add", func(sum *int, _ entity.Ctx, n int) (int, error) {
//			*sum += n
//			return *sum, nil
//		})
//		app.Main(app.Service{Name: "counter", Start: func(ctx context.Context, n *app.Node) (http.Handler, error) {
//			api := gateway.New(gateway.AllowAll)
//			gateway.Post(api, "/counters/{id}", counters, add)
//			_, err := entity.Join(ctx, n.Node, n.Sharding, counters, api)
//			return api, err
//		}})
//	}
//
// As with database/sql, a program links only what it imports:
//
//	_ "github.com/troupe-go/troupe/store/sqlite"      // -store sqlite:FILE, the default
//	_ "github.com/troupe-go/troupe/store/postgres"    // -store postgres://...
//	_ "github.com/troupe-go/troupe/store/cassandra"   // -store cassandra://...
//	_ "github.com/troupe-go/troupe/k8s"               // -seeds k8s:SELECTOR, -version k8s:POD
//	_ "github.com/troupe-go/troupe/manage/prometheus" // /metrics
//	_ "github.com/troupe-go/troupe/app/otlp"          // traces
//
// A program with its own way to read settings fills in a [Config] and calls [Run]. One that has its own
// main function and HTTP server calls [Embed]. Before a deployment, run the new build with -check, or call [Check].
package app

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	_ "time/tzdata" // a small image has no time zone database

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store/dsn"
)

// A Service declares a program.
type Service struct {
	// Name is the default name of the cluster and of the SQLite file. Default "troupe". [Check] compares only
	// builds with the same name, so give each service in a cluster its own, and set -cluster.
	Name string
	// Usage replaces the first lines of -help.
	Usage string
	// Flags declares the application's own flags. The standard ones are already in the set; calling
	// Set on one changes its default. A flag named like a standard one that begins with "http-", or like
	// -manage-path, -grace-period, -call-only, -store-password-file, -store-schema, -store-no-migrate,
	// -check, -check-skip, -check-accept, -links, -manage-allow-repairs,
	// -manage-read-token-file, -phi-threshold, -new-cluster, -tls-shared-name,
	// -sql or -sql-file, replaces that flag and its variable.
	// Flags may be called more than once, each time with a new set.
	Flags func(*flag.FlagSet)
	// Configure checks the application's flags and changes what no setting covers. Its error is
	// reported together with those of the standard settings.
	Configure func(*Config) error
	// AllowUnknownVariables makes a TROUPE_* name that is not a setting a warning instead of an error.
	// It suits a program that was deployed before it read these variables.
	AllowUnknownVariables bool
	// Start is required, except by [Embed].
	Start StartFunc
}

// A StartFunc joins the application's types and returns its handler, or nil if it has none. The
// node may still be joining the cluster. The context carries the node, as that of each request
// does, and ends when shutdown begins. Run background work with [Node.Go].
type StartFunc func(ctx context.Context, n *Node) (http.Handler, error)

// A UsageError is a mistake in the settings. Its text hides passwords in URLs.
type UsageError struct{ Err error }

func (e UsageError) Error() string { return dsn.Mask(e.Err.Error()) }

// Main runs the service until SIGINT or SIGTERM, and makes its logger slog's default. It returns
// after a graceful leave or -help. Otherwise it exits with 2 for a [UsageError],
// [troupe.ExitForced] after a second signal, and 1 for any other failure, such as being downed.
func Main(s Service) {
	c, err := s.Load(os.Args[1:], os.Environ())
	if errors.Is(err, flag.ErrHelp) {
		s.printHelp(os.Stdout)
		return
	}
	if err == nil {
		err = runUntilSignal(c, s.Start)
	}
	if err == nil {
		return
	}
	if c.jsonLog {
		c.Node.Log.Error("exiting", "error", err)
	} else {
		fmt.Fprintf(os.Stderr, "%s: %v\n", s.name(), err)
	}
	if errors.As(err, new(UsageError)) {
		os.Exit(2)
	}
	os.Exit(1)
}

func runUntilSignal(c Config, start StartFunc) error {
	slog.SetDefault(c.Node.Log)
	ctx, stop := troupe.UntilSignal(context.Background(), c.Node.Log)
	defer stop()
	if !c.jsonLog {
		c.banner = os.Stdout
	}
	return Run(ctx, c, start)
}
