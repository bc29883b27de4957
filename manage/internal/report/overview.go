package report

import (
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/manage/internal/display"
)

// Overview is the response to GET /cluster/overview: the whole cluster, as gathered by one node.
// Nodes are named host:port, and empty lists are omitted.
type Overview struct {
	Cluster     string                    `json:"cluster"`
	Self        string                    `json:"self"`
	At          time.Time                 `json:"at"`
	Nodes       []NodeOverview            `json:"nodes,omitempty"`
	Problems    []Problem                 `json:"problems,omitempty"`
	Timeline    []adminjson.TimelineEntry `json:"timeline,omitempty"` // oldest first
	Inbox       []deliver.Backlog         `json:"inbox,omitempty"`
	Projections []adminjson.Projection    `json:"projections,omitempty"`
	Buckets     []float64                 `json:"bucketSeconds"` // upper bounds; histograms have one more count
	Limits      []adminjson.LimitOverview `json:"limits,omitempty"`
}

// Gathered is the whole response to GET /cluster/overview. It adds the fields that only the
// dashboard and the CLI read, which are not part of the Go API.
type Gathered struct {
	Overview
	Lost     []display.Wait    `json:"lost,omitempty"` // members that were removed without leaving, and have not been replaced
	BusyKeys []console.BusyKey `json:"busyKeys,omitempty"`
	Versions map[string]string `json:"versions,omitempty"`      // of the members' programs, by address
	Uptimes  map[string]int64  `json:"uptimeSeconds,omitempty"` // of the members that have reported one
	// Unchecked has the kinds of problem for which some member has not looked since its start.
	Unchecked []string `json:"unchecked,omitempty"`
	// Repairable has the types whose entities this node can repair and erase.
	Repairable []string `json:"repairable,omitempty"`
}

// NodeOverview describes one member.
type NodeOverview struct {
	Address   string                   `json:"address"`
	UID       int64                    `json:"uid,string"`
	Status    string                   `json:"status"`
	Roles     []string                 `json:"roles,omitempty"`
	Release   string                   `json:"release,omitempty"` // of Troupe
	Leader    bool                     `json:"leader"`
	Reachable bool                     `json:"reachable"`
	Drained   bool                     `json:"drained"`
	At        time.Time                `json:"at,omitzero"`     // of its report, on its own clock
	Error     string                   `json:"error,omitempty"` // why there is no report; Types may still list shards
	Types     []TypeOverview           `json:"types,omitempty"`
	Tasks     []adminjson.TaskOverview `json:"tasks,omitempty"`
}

// TypeOverview describes one entity type on one node. Handlers are measured for a minute after each
// request with ?measure=true, and always on a node with metrics or interceptors.
type TypeOverview struct {
	Name    string                 `json:"name"`
	Shards  []display.Shard        `json:"shards"`
	Queued  int64                  `json:"queued"`            // messages in mailboxes
	Handler []uint64               `json:"handler,omitempty"` // counts for Overview.Buckets
	Commit  []uint64               `json:"commit,omitempty"`
	Hot     []adminjson.HotEntity  `json:"hot,omitempty"`
	Slow    []adminjson.SlowEntity `json:"slow,omitempty"`
	// Failures counts the failed handlers and the failed attempts of durable messages, since the node started.
	Failures uint64 `json:"failures,omitempty"`
}

// A Problem is an entry of /why, with the nodes that report it.
type Problem struct {
	display.Wait
	Nodes []string `json:"nodes"`
}
