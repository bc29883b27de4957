package entity

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/seal"
	"github.com/troupe-go/troupe/internal/entities/viewcache"
	"github.com/troupe-go/troupe/persist"
)

// WithMaxAge returns a client whose views may be answered from this node's cache. A result has every
// change that was acknowledged more than d before the call, and those of this node's earlier calls
// to the entity. A view's own error is cached too. Methods and watches are not affected.
//
// All clients of a type on a node share one cache of 64 MiB. A d of zero or less turns caching off.
func (c *Client[S]) WithMaxAge(d time.Duration) *Client[S] {
	return (*Client[S])((*client)(c).withMaxAge(d))
}

//go:noinline
func (c *client) withMaxAge(d time.Duration) *client {
	if c == nil {
		return nil
	}
	cached := *c
	cached.maxAge = d
	return &cached
}

// A viewCache hides a *viewcache.Cache from the compiler of an application's packages.
type viewCache interface {
	Used() bool
	Get(key viewcache.Key, maxAge time.Duration) (r viewcache.Result, found, ageing bool)
	Load(ctx context.Context, q viewcache.Query) (viewcache.Result, error)
	Refresh(q viewcache.Query)
	Invalidate(id string)
	Pending() (oldest viewcache.Key, sent time.Time, count int)
}

func (c *client) openCache(n persist.Node) {
	c.cache = viewcache.New(observe.Of(n).Meter(c.of.name))
	observe.Of(n).Reporters.Add(c.cacheWaits)
}

func (t *definition) isView(name string) bool {
	m := t.method(name)
	return m != nil && m.view
}

// invalidate follows a call with any outcome.
func (c *client) invalidate(id, method string) {
	if c.cache.Used() && !c.of.isView(withoutAdmission(method)) {
		c.cache.Invalidate(id)
	}
}

// readCached calls a view through the cache. from is the calling method, or nil.
func (c *client) readCached(ctx context.Context, from *call, id string, m Message) ([]byte, error) {
	view := c.of.method(m.Method)
	m.Socket = ""       // other callers share the request
	if !view.personal { // so a newer version on the owner cannot give one caller's result to all
		m.Caller = nil
	}
	arg, err := view.identify(m.argument())
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return nil, from.observe(withOutcome(err, NotHandled))
	}
	key := viewcache.Key{ID: id, View: view.name, Arg: string(arg), Caller: string(m.Caller)}
	r, found, ageing := c.cache.Get(key, c.maxAge)
	if !found {
		r = c.load(ctx, from, c.query(ctx, key, m))
	} else if ageing {
		c.cache.Refresh(c.query(ctx, key, m))
	}
	if r.Err != nil {
		return nil, from.observe(r.Err)
	}
	return bytes.Clone(r.Data), nil // a codec may keep the bytes in the value
}

// identify returns equal bytes for equal arguments, even if the type's codec has a random nonce.
func (m *method) identify(arg []byte) ([]byte, error) {
	if builtIn(codecName(m.of.settings.Codec)) {
		return arg, nil
	}
	return seal.Digest(m.argument, m.args, arg)
}

func (c *client) query(ctx context.Context, key viewcache.Key, m Message) viewcache.Query {
	q := viewcache.Query{Key: key, MaxAge: c.maxAge, Values: ctx, Timeout: max(c.timeoutOf(ctx), DefaultTimeout)}
	if extension.CurrentCell(ctx) != nil { // the request may outlast that actor's message
		q.Values = context.Background()
	}
	q.Ask = func(ctx context.Context) viewcache.Result {
		data, err := actor.Ask(ctx, c.ref(key.ID), m)
		if err == nil {
			return viewcache.Result{Data: bytes.Clone(data), Cacheable: true} // data may be part of a larger buffer
		}
		err = askFailed(err, c.ref(key.ID), m.Method)
		return viewcache.Result{Err: err, Cacheable: OutcomeOf(err) == Rejected && !errors.Is(err, ErrViewPanicked)}
	}
	return q
}

func (c *client) load(ctx context.Context, from *call, q viewcache.Query) viewcache.Result {
	if err := from.syncIfRunning(); err != nil {
		return viewcache.Result{Err: err}
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeoutOf(ctx))
	defer cancel()
	r, err := c.cache.Load(ctx, q)
	if err != nil {
		r.Err = &actor.AskError{To: c.ref(q.Key.ID).String(), Request: q.Key.View, Err: err, Waited: "the cache's request has no reply yet"}
	}
	return r
}

const waitCachedView troupe.WaitKind = "cached view"

func (c *client) cacheWaits() []troupe.Wait {
	oldest, sent, count := c.cache.Pending()
	if count == 0 || time.Since(sent) < time.Second {
		return nil
	}
	return []troupe.Wait{{
		About: member.About{Type: c.of.name, ID: oldest.ID, Held: count},
		What:  waitCachedView, Since: sent, Act: "run: troupe why " + c.of.name + " ID",
		Why: fmt.Sprintf("%d cached views of type %q wait for their entities; the oldest is %s of %s", count, c.of.name, oldest.View, printable.Quote(oldest.ID)),
	}}
}
