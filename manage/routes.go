package manage

import (
	"net/http"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/manage/internal/clusterapi"
	"github.com/troupe-go/troupe/manage/internal/entityapi"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/manage/internal/workapi"
)

const (
	get    = http.MethodGet
	put    = http.MethodPut
	post   = http.MethodPost
	remove = http.MethodDelete
)

// These short names keep each route on one line.
var row, doc, form = web.NewRoute, web.JSON, web.Form

// routes returns the table of all routes. The first pattern that matches a path wins; see [web.Route].
//
// An audit text names no entity, so that the log keeps nothing of an erased one, and so that the
// requests of a bulk operation share one entry.
func routes(cluster *clusterapi.API, health *clusterapi.Health, guard *web.Guard, o Options) []web.Route {
	table := nodeRoutes(cluster, health, guard, o)
	if cluster.Full == nil { // Those need only the membership and the regions, which tests replace.
		return table
	}
	return slices.Concat(table, dashboardRoutes(cluster), entityRoutes(cluster, o), workRoutes(cluster))
}

// nodeRoutes are those of the probes, the members and the shards.
func nodeRoutes(cluster *clusterapi.API, health *clusterapi.Health, guard *web.Guard, o Options) []web.Route {
	entityWhy := entityapi.Why{Cluster: cluster.Node, Full: cluster.Full, Region: cluster.Region}
	why := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Vary", "Accept")
		if q := r.URL.Query(); q.Has("type") || q.Has("id") {
			entityWhy.Serve(w, r)
		} else {
			cluster.Why(w, r)
		}
	}
	metrics := func(w http.ResponseWriter, r *http.Request) { o.Metrics.ServeHTTP(w, r) }
	hasMetrics := func(*http.Request) bool { return o.Metrics != nil }
	hasLevel := func(*http.Request) bool { return o.Level != nil }
	return []web.Route{
		row(get, "/ready", web.Public, health.Ready),
		row(get, "/startup", web.Public, health.Startup),
		row(get, "/alive", web.Public, health.Alive),
		row(get, "/metrics", web.Public, metrics).If(hasMetrics),
		row(get, "/why", web.Read, why),
		row(get, "/access", web.Read, guard.Describe),
		row(get, "/loglevel/slog", web.Read, cluster.LogLevel).If(hasLevel),
		row(put, "/loglevel/slog", web.Setting, cluster.SetLogLevel).If(hasLevel).Audit("set the log level to {level}"),

		row(get, "/cluster/members/?", web.Read, doc(cluster.Members)),
		row(post, "/cluster/members/?", web.Change, form(cluster.Join)).Audit("join"),
		row(get, "/cluster/members/{address...}", web.Read, doc(cluster.Member)),
		row(put, "/cluster/members/{address...}", web.Change, form(cluster.ChangeMember)).Audit("{operation} {address}"),
		row(remove, "/cluster/members/{address...}", web.Change, doc(cluster.Leave)).Audit("leave {address}"),
		row(put, "/cluster/?", web.Change, form(cluster.PrepareShutdown)).Audit("{operation}"),
		row(get, "/cluster/domain-events", web.Read, cluster.Events),
		row(get, "/bootstrap/seed-nodes", web.Read, doc(cluster.SeedNodes)),
		row(get, "/cluster/shards/?", web.Read, doc(cluster.ShardTypes)),
		row(get, "/cluster/shards/{type}", web.Read, doc(cluster.Shards)),
		row(get, "/cluster/shards/{type}/stats", web.Read, doc(cluster.ShardStats)),
		row(get, "/cluster/shards/{type}/slow", web.Read, doc(cluster.SlowEntities)),
		row(put, "/cluster/shards/{type}/{shard}", web.Change, form(cluster.ChangeShard)).Audit("{operation} {type}/{shard}"),
	}
}

// dashboardRoutes are those of the dashboard's files, and of its views of the whole cluster.
func dashboardRoutes(cluster *clusterapi.API) []web.Route {
	return []web.Route{
		row(get, "", web.Public, fromBasePath),
		row(get, "/", web.Public, toDashboard),
		row(get, "/ui", web.Public, toDashboard),
		row(get, "/ui/", web.Public, serveAsset),
		row(get, "/ui/{file...}", web.Public, serveAsset).If(isAsset),
		row(get, "/cluster/overview", web.Read, cluster.Overview),
		row(get, "/cluster/activity", web.Read, doc(cluster.Activity)),
		row(get, "/actions", web.Data, doc(cluster.Actions)),
		row(get, "/replicated-data", web.Read, doc(clusterapi.ReplicatedData(cluster.Full))),
	}
}

// entityRoutes are those of states, calls, messages and indexes.
func entityRoutes(cluster *clusterapi.API, o Options) []web.Route {
	n := cluster.Full
	states, calls := entityapi.States{Node: n}, entityapi.Calls{Node: n, Streams: cluster.Streams, Caller: o.Caller}
	inbox, letters, reminders := entityapi.Inbox{Node: n}, entityapi.Letters{Node: n}, entityapi.Reminders{Node: n}
	indexes := entityapi.Indexes{Node: n}
	return []web.Route{
		row(get, "/entities", web.Data, doc(entityapi.Entities{Node: n}.List)),
		row(get, "/journal", web.Data, doc(entityapi.Journal{Node: n}.Read)),
		row(get, "/entity", web.Data, doc(states.Inventory)),
		row(remove, "/entity", web.Repair, states.Erase).Audit("erase an entity of type {type}"),
		row(get, "/entity/state", web.Data, states.Get),
		row(put, "/entity/state", web.Repair, states.Set).Body(console.MaxState).Audit("repair an entity of type {type}"),
		row(post, "/call", web.Call, calls.Serve).Body(adminjson.MaxCallBody),
		row(post, "/call/as", web.Call, calls.Serve).Body(adminjson.MaxCallBody),
		row(put, "/findings/accepted", web.Change, doc(entityapi.AcceptFinding(n))).Audit("accept finding {id}"),

		row(get, "/inbox", web.Read, doc(inbox.Backlogs)),
		row(put, "/inbox", web.Change, form(inbox.SetAside)).Audit("{operation} a message of type {type}"),
		row(get, "/dead-letters", web.OptionalToken, doc(letters.List)),
		row(put, "/dead-letters", web.Change, doc(letters.ChangeMany)).AuditBy(entityapi.DescribeLetterChange),
		row(get, "/dead-letters/groups", web.OptionalToken, doc(letters.Groups)),
		row(get, "/dead-letters/{id}", web.OptionalToken, doc(letters.One)).If(entityapi.HasLetterID),
		row(put, "/dead-letters/{id}", web.Change, form(letters.Change)).If(entityapi.HasLetterID).AuditBy(entityapi.DescribeLetterChange),
		row(get, "/reminders", web.Read, doc(reminders.List)),
		row(remove, "/reminders", web.Change, doc(reminders.Cancel)).Audit("cancel a reminder of type {type}"),

		row(get, "/indexes", web.Read, doc(indexes.List)),
		row(put, "/indexes", web.Change, doc(indexes.Rebuild)).Audit("rebuild index {name} of type {type}"),
		row(remove, "/indexes", web.Change, web.Endpoint(indexes.Drop).Within(time.Minute)).Audit("drop index {name} of type {type}"),
		row(get, "/indexes/entries", web.Data, doc(indexes.Entries)),
	}
}

// workRoutes are those of workflows, tasks, limits and projections.
func workRoutes(cluster *clusterapi.API) []web.Route {
	n := cluster.Full
	runs, tasks := workapi.Runs{Node: n, Reports: cluster.Reports}, workapi.Tasks{Node: n}
	limits, projections := workapi.Limits{Node: n}, workapi.Projections{Node: n}
	return []web.Route{
		row(get, "/workflows/?", web.Read, doc(runs.Count)),
		row(get, "/workflows/{name}/?", web.Read, doc(runs.List)),
		row(get, "/workflows/{name}/runs", web.Read, doc(runs.Search)),
		row(get, "/workflows/{name}/run", web.OptionalData, doc(workapi.WithID(runs.Show))),
		row(put, "/workflows/{name}/run", web.Change, doc(workapi.WithID(runs.Change))).Audit("{operation} a run of workflow {name}"),
		row(get, "/workflows/{name}/items", web.OptionalData, doc(workapi.WithID(runs.Items))),
		row(put, "/workflows/{name}/items", web.Change, doc(workapi.WithID(web.WithForm(runs.ChangeItems)))).Audit("{operation} items of workflow {name}"),
		row(get, "/failures", web.Read, doc(runs.Failures)),
		row(get, "/schedules", web.Read, doc(tasks.Schedules)),
		row(get, "/tasks", web.OptionalData, doc(tasks.List)),
		row(remove, "/tasks", web.Change, doc(tasks.Cancel)).AuditBy(workapi.DescribeCancel),
		row(remove, "/attempts", web.Change, doc(tasks.EndAttempts)).Audit("end the hanging attempts of {type}"),

		row(get, "/limits", web.Read, doc(limits.Show)),
		row(put, "/limits", web.Change, doc(limits.Change)).Audit("{operation} limit {name}"),
		row(get, "/projections/?", web.Read, doc(projections.Read)),
		row(get, "/projections/{name...}", web.Read, doc(projections.Read)),
		row(put, "/projections/{name...}", web.Change, form(projections.Change)).Audit("{operation} projection {name}"),
	}
}
