package send

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/entity/internal/watch"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
)

// A Route has what all clients of one type on one node share. Join fills it in before it publishes
// the first client.
type Route struct {
	Type   *spec.Type
	Ref    func(id string) actor.Ref[message.Message]
	Region shard.Region     // nil in a Sandbox
	Drafts shardhook.Drafts // likewise
	System *actor.System    // likewise
	// Locate returns the node that hosts an entity, or the zero ID if that is not known yet.
	Locate func(id string) (troupe.ID, error)
	// CheckSize fails for a message that is too large for a link. It is nil in a Sandbox.
	CheckSize func(bytes int) error
	CallOnly  bool         // the node hosts nothing, and only calls
	Gate      *builds.Gate // see OpenGate; nil unless the program's start function has joined the type

	Polls *watch.Polls
	Hub   *live.Hub // has the connections from this node to the type's entities
	cache *viewCache

	Intercepted bool // the node has interceptors
	Series      running.Series
	Statuses    *observe.Statuses // of the node, for the gateway
	Record      *outcomes.Record  // likewise

	Storage
}

// Storage is the part of a route that only a durable type has. For any other it is zero.
type Storage struct {
	Journal  *engine.Journal
	Feed     *persist.Feed // nil unless the type is event-sourced or has the option Changes
	Inbox    *deliver.Inbox[message.Message]
	Indexes  *index.Host
	Repairer console.Repairer
	// LocateLock is Locate for a transaction. It also finds the old host during a stalled handoff,
	// which still serves locks.
	LocateLock func(id string) (troupe.ID, error)
}

// A Client is a route with the options of one user.
type Client struct {
	handle spec.Handle // of this client
	*Route

	timeout time.Duration // 0 unless WithTimeout has set it
	maxAge  time.Duration // views are cached if it is positive
	stores  bool          // calls go through the inbox
	within  *running.Call // the method that has obtained the client, if that matters; see Client.Within
}

// New returns the client of a route, without options.
func New(r *Route) *Client { return (&Client{Route: r}).clone() }

func (c *Client) clone() *Client {
	copied := *c
	copied.handle = spec.Hide(&copied)
	return &copied
}

// Handle returns what an entity.Client points to, or nil for nil. [FromHandle] is its inverse.
func (c *Client) Handle() *spec.Handle {
	if c == nil {
		return nil
	}
	return &c.handle
}

// FromHandle returns nil unless h is the handle of a client.
func FromHandle(h *spec.Handle) *Client {
	c, _ := spec.Reveal(h).(*Client)
	return c
}

// WithTimeout returns a client whose calls end after d. Zero restores the default. c must not be
// nil.
func (c *Client) WithTimeout(d time.Duration) *Client {
	limited := c.clone()
	limited.timeout = d
	return limited
}

// WithMaxAge returns a client that accepts a cached result of a view up to the age d. c must not be
// nil.
func (c *Client) WithMaxAge(d time.Duration) *Client {
	cached := c.clone()
	cached.maxAge = d
	return cached
}

// Storing returns a client whose calls go through the inbox, or nil for nil.
func (c *Client) Storing() *Client {
	if c == nil {
		return nil
	}
	storing := c.clone()
	storing.stores = true
	return storing
}

// Within returns a client for a method's own use. In a transaction, its calls join that whatever
// their context, because the application may derive one from elsewhere. In a workflow's request
// they are only noted, so that the method does not qualify for direct calls. Both c and method may
// be nil.
func (c *Client) Within(method *running.Call) *Client {
	if c == nil || method == nil || method.Scope == nil && !method.Direct.ForRun {
		return c
	}
	bound := c.clone()
	bound.within = method
	return bound
}

// CallingMethod returns the method that uses the client with ctx, or nil. The method may have
// ended.
func (c *Client) CallingMethod(ctx context.Context) *running.Call {
	from := running.Of(ctx)
	if from != nil || c.within == nil || !c.within.Running() {
		return from
	}
	c.within.ReachOutside()
	if c.within.Scope == nil {
		return nil
	}
	return c.within
}

// TimeoutOf returns how long a call with ctx may take.
func (c *Client) TimeoutOf(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok && c.timeout == 0 {
		return time.Until(deadline)
	}
	return cmp.Or(c.timeout, spec.DefaultTimeout)
}

// Limit gives ctx the client's timeout. Without one, a context that has no deadline gets the
// default.
func (c *Client) Limit(ctx context.Context) (context.Context, context.CancelFunc) {
	if c.timeout == 0 {
		return wake.WithDefaultTimeout(ctx, spec.DefaultTimeout)
	}
	return context.WithTimeout(ctx, c.timeout)
}

// OpenGate precedes a call. While the program's start function runs, the entities of a type whose
// declaration has changed do not start. If the call may come from that function, it could wait for
// them for ever, also through another type, so they are released. c may be nil.
func (c *Client) OpenGate(ctx context.Context) {
	if c == nil || c.Gate == nil || !c.Gate.IsClosed().Load() {
		return
	}
	if c.CallingMethod(ctx) == nil && !work.IsUnattended(ctx) {
		c.Gate.Open()
	}
}

// slotKey is the key of a type's client among a node's components.
type slotKey struct{ of *spec.Type }

func slot(all work.Components, t *spec.Type) *atomic.Pointer[Client] {
	return all(slotKey{t}, func() any { return new(atomic.Pointer[Client]) }).(*atomic.Pointer[Client])
}

// Publish makes c the client that [On] and [From] return on a node.
func (c *Client) Publish(all work.Components) { slot(all, c.Type).Store(c) }

// On returns a type's client for a method, or nil if its node has not joined the type.
func On(method *running.Call, t *spec.Type) *Client {
	return slot(method.Site.Components, t).Load().Within(method)
}

// From is [On] for any context that carries a node. A task or a step waits for a starting node to
// join the type.
func From(ctx context.Context, t *spec.Type) *Client {
	method := running.Of(ctx)
	return work.AwaitJoin(ctx, func(all work.Components) *atomic.Pointer[Client] { return slot(all, t) }).Within(method)
}
