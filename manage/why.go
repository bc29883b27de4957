package manage

import (
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/storage/outage"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/shard"
)

// whyJSON reports what one node waits for.
type whyJSON struct {
	SelfNode string `json:"selfNode"`
	Status   string `json:"status,omitempty"` // of this node; absent while it is not a member
	At       string `json:"at"`               // when that was so, RFC 3339, on this node's clock
	Waits    []Wait `json:"waits"`            // empty: all is well
}

// Wait is one thing; what is not known is absent.
type Wait struct {
	What  string    `json:"what"` // such as "convergence"
	Why   string    `json:"why"`
	Since string    `json:"since,omitempty"` // RFC 3339
	Until string    `json:"until,omitempty"` // when it ends by itself at the latest
	On    []Blocker `json:"on"`
	Act   string    `json:"act,omitempty"` // who must do what; absent: nobody
	// About has the subject, the amount of work that it holds up, and the operations that apply.
	About member.About `json:"about,omitzero"`
}

// Blocker is a node that something waits for.
type Blocker struct {
	Node string `json:"node"`
	Why  string `json:"why"`
}

// whyJSONOf builds the response.
func whyJSONOf(n namer, w troupe.Why) whyJSON {
	uri := uriOf(n)
	doc := whyJSON{SelfNode: uri(w.Self.Address), At: stamp(w.At)}
	if w.Status != 0 {
		doc.Status = w.Status.String()
	}
	doc.Waits = waitsOf(n, w.Waits)
	return doc
}

func waitsOf(n namer, waits []troupe.Wait) []Wait {
	uri := uriOf(n)
	docs := make([]Wait, 0, len(waits))
	for _, x := range waits {
		wait := Wait{What: string(x.What), Why: x.Why, Since: stamp(x.Since), Until: stamp(x.Until), On: make([]Blocker, 0, len(x.On)), Act: x.Act, About: x.About}
		wait.About.QueryID = url.QueryEscape(x.About.ID)
		for _, on := range x.On {
			wait.On = append(wait.On, Blocker{Node: uri(on.Node.Address), Why: on.Why})
		}
		docs = append(docs, wait)
	}
	return docs
}

func stamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// internals has the operations for Troupe's other packages, which reach it through the bridge in [Options].
type internals struct{}

type bridge = extension.Bridge[internals]

// Waits returns the entries of /why.
func (internals) Waits(n *troupe.Node) []troupe.Wait { return whyOf(n, shard.Regions(n)).Waits }

func whyOf(n node, regions []shard.Region) troupe.Why {
	why := n.Why()
	why.Waits = append(why.Waits, troubles(regions)...)
	if node, ok := n.(*troupe.Node); ok {
		projections := undeclaredProjectionsOf(node).explain(extension.Open((*projection.Projection)(nil)).Waits(node))
		why.Waits = slices.Concat(why.Waits, observe.Of(node).Components.Singletons.Waits(), projections, inbox.Waits(node), observe.Of(node).Components.Replica().Waits())
		why.Waits = withOutcomes(why.Waits, node)
	}
	why.Waits = withCrowded(why.Waits, regions, "")
	why.Waits = outage.First(why.Waits)
	return why
}

// withOutcomes adds the work that keeps failing or is slow, unless another entry explains that.
func withOutcomes(waits []troupe.Wait, n *troupe.Node) []troupe.Wait {
	for _, w := range outcomes.Of(n.Component).Waits() {
		if !slices.ContainsFunc(waits, func(o troupe.Wait) bool { return explains(o.Why, o.About, w) }) {
			waits = append(waits, w)
		}
	}
	return waits
}

// explains reports whether an entry makes a problem from the record of outcomes redundant. It does if it is an outage,
// is about the same work, or lists the retries of that work.
func explains(why string, about member.About, w troupe.Wait) bool {
	isAttempt := strings.HasPrefix(w.About.Group, outcomes.Step) || strings.HasPrefix(w.About.Group, outcomes.Task)
	listsRetries := isAttempt && about.Type == w.About.Type && about.Status == string(w.What)
	return outage.Is(why) || sameGroup(about, w.About) || listsRetries
}

// queues has further methods of a shard.Region, which that package documents.
type queues interface {
	Crowded() []troupe.Wait
	QueueOf(id string) map[string]int
}

// withCrowded adds the entities whose callers give up in their mailboxes, unless they are listed for refusing calls. An ID
// other than "" selects one entity.
func withCrowded(waits []troupe.Wait, regions []shard.Region, id string) []troupe.Wait {
	if slices.ContainsFunc(waits, func(w troupe.Wait) bool { return outage.Is(w.Why) }) { // that explains the queues
		return waits
	}
	for _, region := range regions {
		mailboxes, ok := region.(queues)
		if !ok {
			continue
		}
		for _, w := range mailboxes.Crowded() {
			isListed := slices.ContainsFunc(waits, func(o troupe.Wait) bool { return sameGroup(o.About, w.About) })
			if !isListed && (id == "" || id == w.About.ID) {
				waits = append(waits, w)
			}
		}
	}
	return waits
}

func sameGroup(a, b member.About) bool {
	return a.Group != "" && a.Group == b.Group && a.Type == b.Type
}

func (h *handler) why(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Vary", "Accept")
	if query := r.URL.Query(); query.Has("type") || query.Has("id") {
		h.entityWhy(w, r, query.Get("type"), query.Get("id"))
		return
	}
	why := whyOf(h.node, h.types.regions())
	to := h.guard.audienceOf(r)
	for i, one := range why.Waits {
		why.Waits[i].Why = to.why(one.About.Group, one.Why)
	}
	var lost []troupe.Wait // apart from the waits, because scripts take an empty list for the end of a failover
	if n, ok := h.node.(*troupe.Node); ok {
		lost = append(gathererOf(n).timeline.lostMembers(), gathererOf(n).crashes.waits()...)
	}
	if prefersText(r.Header.Get("Accept")) {
		parts := []string{why.String()}
		for _, one := range lost {
			parts = append(parts, one.Text(why.At))
		}
		writeText(w, http.StatusOK, strings.Join(parts, "\n"))
		return
	}
	writeJSON(w, http.StatusOK, struct {
		whyJSON
		Lost []Wait `json:"lost,omitempty"`
	}{whyJSONOf(h.node, why), waitsOf(h.node, lost)})
}

// prefersText tells whether a caller names plain text before JSON; weights do
// not matter to people with curl.
func prefersText(accept string) bool {
	for kind := range strings.SplitSeq(accept, ",") {
		switch kind, _, _ = mime.ParseMediaType(kind); kind {
		case "text/plain":
			return true
		case "application/json":
			return false
		}
	}
	return false
}
