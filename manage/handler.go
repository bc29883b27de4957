package manage

import (
	"fmt"
	"net/http"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/manage/internal/clusterapi"
	"github.com/troupe-go/troupe/manage/internal/report"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/shard"
)

// Handler returns the management API of a node, and makes the node report to the dashboards of other
// nodes. The handler may outlive the node, and then answers /alive, /ready and /startup with 500. It
// returns an error if the options are invalid.
func Handler(n *troupe.Node, o Options) (http.Handler, error) {
	if err := o.check(); err != nil {
		return nil, fmt.Errorf("serve management: %w", err)
	}
	cluster := clusterapi.API{Node: n, Types: clusterapi.TypesOf(n), Full: n, Reports: report.Of(n)}
	listing.Undeclared(n) // The first call starts the search, which a node without workflows needs too.
	runentity.ExpireRemoved(n)
	return newHandler(cluster, time.Now, o), nil
}

// newHandler connects the routes to a node. The options must be valid.
func newHandler(cluster clusterapi.API, now func() time.Time, o Options) *web.Router {
	o = o.withDefaults()
	cluster.Level, cluster.Streams = o.Level, make(chan struct{}, o.Streams)
	guard := web.NewGuard(o.policy(), cluster.Node.Log(), now)
	health := clusterapi.NewHealth(&cluster, now, clusterapi.HealthOptions{
		RegistrationLimit: o.RegistrationLimit, CheckLimit: o.CheckLimit,
		Ready: convertChecks(o.Ready), Alive: convertChecks(o.Alive), Startup: convertChecks(o.Startup),
	})
	return web.NewRouter(o.BasePath, guard, routes(&cluster, health, guard, o), cluster.RecordAction)
}

// CheckToken returns an error if a text cannot be the token of [Options]. The error does not show the text.
func CheckToken(token string) error { return web.CheckToken(token) }

// internals has the operations for Troupe's other packages, which reach it through the bridge in [Options].
type internals struct{}

type bridge = extension.Bridge[internals]

// Waits returns the entries of /why.
func (internals) Waits(n *troupe.Node) []troupe.Wait {
	return report.Why(n.Why(), shard.Regions(n), n).Waits
}
