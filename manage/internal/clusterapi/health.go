package clusterapi

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/shard"
)

// The names of the node's own checks, as a failed probe gives them.
const (
	CheckNode       = "node"
	CheckMembership = "cluster-membership"
	CheckSharding   = "sharding"
	checkDrain      = "drain"
)

// A health is the result of one probe. failed has a line for each check that has failed. degraded
// has a line for each problem that does not fail the probe.
type health struct {
	failed   []string
	degraded []string
	public   string // a cause that names no host or entity, for callers without the token
}

func (h health) String() string {
	if len(h.failed) > 0 {
		return strings.Join(h.failed, "\n")
	}
	return strings.Join(append([]string{"OK"}, h.degraded...), "\n")
}

func notOK(check string) health {
	return health{failed: []string{"Not Healthy: Check [" + check + "] not ok"}}
}

// writeHealth answers a probe. An anonymous client gets no details, because they can name entities
// and quote errors.
func writeHealth(w http.ResponseWriter, r *http.Request, h health) {
	status, text := http.StatusOK, "OK"
	if len(h.failed) > 0 {
		status, text = http.StatusInternalServerError, "Not Healthy"
	}
	if h.public != "" {
		text += ": " + h.public
	}
	if !observe.Anonymous(r.Context()) {
		text = h.String()
	}
	web.WriteText(w, status, text)
}

// Health answers the three probes: whether the node should get traffic, whether its process should
// go on, and whether it has started.
type Health struct {
	node                  Node
	types                 Types
	full                  *troupe.Node // may be nil; see API
	readiness             *readiness
	ready, alive, startup checks
}

// HealthOptions are the options of package manage that concern the probes, with their defaults applied.
type HealthOptions struct {
	RegistrationLimit, CheckLimit time.Duration
	Ready, Alive, Startup         []Check
}

// NewHealth returns the probes of an API's node.
func NewHealth(a *API, now func() time.Time, o HealthOptions) *Health {
	return &Health{
		node: a.Node, types: a.Types, full: a.Full,
		readiness: &readiness{limit: o.RegistrationLimit, now: now, types: make(map[string]*typeState)},
		ready:     newChecks(o.Ready, o.CheckLimit),
		alive:     newChecks(o.Alive, o.CheckLimit),
		startup:   newChecks(o.Startup, o.CheckLimit),
	}
}

// Ready answers whether the node should get traffic.
func (h *Health) Ready(w http.ResponseWriter, r *http.Request) {
	h.probe(w, r, h.ready, h.ifMember(func() health { return h.withUnreachable(h.traffic()) }))
}

// Startup answers whether the node has started.
func (h *Health) Startup(w http.ResponseWriter, r *http.Request) {
	h.probe(w, r, h.startup, h.ifMember(func() health { return h.readiness.started(h.node.View(), h.types.Regions()) }))
}

// Alive answers whether the process should go on.
func (h *Health) Alive(w http.ResponseWriter, r *http.Request) { h.probe(w, r, h.alive, h.life) }

// probe answers with the result of the node's own check and of the application's. A node that has
// stopped fails every probe, because it keeps its last view, in which it may still be Up.
func (h *Health) probe(w http.ResponseWriter, r *http.Request, application checks, own func() health) {
	if wake.IsClosed(h.node.Done()) {
		writeHealth(w, r, notOK(CheckNode))
		return
	}
	found := own()
	found.failed = append(found.failed, application.ask(r.Context())...)
	writeHealth(w, r, found)
}

// ifMember returns check, or its replacement for a node that only calls, and so never becomes a member.
func (h *Health) ifMember(check func() health) func() health {
	if h.full != nil && callonly.Is(h.full) {
		return func() health { return callOnlyHealth(callonly.Of(h.full)) }
	}
	return check
}

// callOnlyHealth is the readiness of a node that only calls.
func callOnlyHealth(contacts *callonly.Contacts) health {
	if !contacts.Connected() {
		return notOK(CheckMembership)
	}
	return health{}
}

// traffic decides whether a member should get traffic. A paused node should not, because it may
// have been removed although its view does not show that yet.
func (h *Health) traffic() health {
	if h.node.Paused() {
		return notOK(CheckMembership)
	}
	if h.types.Drained() {
		return health{failed: append(notOK(checkDrain).failed, "this node is drained: it gives its shards away until it is resumed")}
	}
	regions := h.types.Regions()
	found := h.readiness.check(h.node.View(), regions)
	found.degraded = append(found.degraded, degraded(shardhook.OverdueWaits(regions))...)
	if h.full != nil {
		for _, w := range h.full.Blocked() {
			found.degraded = append(found.degraded, "degraded: "+w.String())
		}
	}
	return found
}

// withUnreachable adds the registered member that a joining node cannot reach.
func (h *Health) withUnreachable(found health) health {
	if _, joined := h.node.View().SelfMember(); joined {
		return found
	}
	for _, w := range h.node.Why().Waits {
		if w.What == member.WaitMember {
			found.failed = append(found.failed, w.String()+"; to do: "+w.Act)
			found.public = w.Why
		}
	}
	return found
}

// life decides whether the process should go on. An entity that cannot be stopped holds up its
// shard for as long as the process runs, so only a restart helps.
func (h *Health) life() (found health) {
	for _, t := range shardhook.OverdueWaits(h.types.Regions()) {
		if t.Fatal {
			found.failed = append(found.failed, "Health Check Failed: entity type "+t.Type+display.ShardNamed(t.Shard)+": "+t.Wait.String())
		}
	}
	return found
}

// fewTroubles bounds the lines for one type, which may have a thousand shards.
const fewTroubles = 5

// degraded describes overdue waits, which do not fail the probe. A shard that moves slowly or has
// no home is no reason to turn away the traffic of the other shards.
func degraded(troubles []shard.OverdueWait) (lines []string) {
	told := map[string]int{}
	for _, t := range troubles {
		told[t.Type]++
		if told[t.Type] <= fewTroubles {
			lines = append(lines, "degraded: entity type "+t.Type+display.ShardNamed(t.Shard)+": "+t.Wait.String())
		}
	}
	for name, n := range told { // any order: sorted below
		if n > fewTroubles {
			lines = append(lines, fmt.Sprintf("degraded: entity type %s: %d more waits are overdue", name, n-fewTroubles))
		}
	}
	sorting.Ascending(lines)
	return lines
}
