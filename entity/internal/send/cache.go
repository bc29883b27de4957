package send

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/viewcache"
	"github.com/troupe-go/troupe/persist"
)

// A viewCache has the cached results of one type's views on one node.
type viewCache struct {
	typ     *spec.Type
	results *viewcache.Cache
}

// OpenCache gives the route its cache, and has the node report the requests that stall there.
func (r *Route) OpenCache(n persist.Node) {
	r.cache = &viewCache{r.Type, viewcache.New(observe.Of(n).Meter(r.Type.Name))}
	observe.Of(n).Reporters.Add(r.cache.waits)
}

// Invalidate follows a call that may have changed an entity, whatever its outcome. A node so always
// reads its own writes.
func (r *Route) Invalidate(id, method string) {
	if cached := r.cache.results; cached.Used() && !r.Type.IsView(message.WithoutAdmission(method)) {
		cached.Invalidate(id)
	}
}

// read calls a view through the cache. A result that is about to become too old is refreshed in the
// background. from is the calling method, or nil.
func (v *viewCache) read(ctx context.Context, c *Client, from *running.Call, id string, m message.Message) ([]byte, error) {
	view := c.Type.Method(m.Method)
	m.Socket = ""       // other callers share the request
	if !view.Personal { // so a newer version on the owner cannot give one caller's result to all
		m.Caller = nil
	}
	arg, err := view.Identify(message.Argument(&m))
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return nil, from.Observe(callerr.WithOutcome(err, callerr.NotHandled))
	}
	key := viewcache.Key{ID: id, View: view.Name, Arg: string(arg), Caller: string(m.Caller)}
	r, found, ageing := v.results.Get(key, c.maxAge)
	if !found {
		r = v.load(ctx, c, from, v.query(ctx, c, key, m))
	} else if ageing {
		v.results.Refresh(v.query(ctx, c, key, m))
	}
	if r.Err != nil {
		return nil, from.Observe(r.Err)
	}
	return bytes.Clone(r.Data), nil // a codec may keep the bytes in the value
}

// query describes the request that fills an entry. Several callers share it, so it has its own time
// limit. A view's own error is a result like any other.
func (*viewCache) query(ctx context.Context, c *Client, key viewcache.Key, m message.Message) viewcache.Query {
	q := viewcache.Query{Key: key, MaxAge: c.maxAge, Values: ctx, Timeout: max(c.TimeoutOf(ctx), spec.DefaultTimeout)}
	if extension.CurrentCell(ctx) != nil { // the request may outlast that actor's message
		q.Values = context.Background()
	}
	q.Ask = func(ctx context.Context) viewcache.Result {
		data, err := actor.Ask(ctx, c.Ref(key.ID), m)
		if err == nil {
			return viewcache.Result{Data: bytes.Clone(data), Cacheable: true} // data may be part of a larger buffer
		}
		err = callerr.OfAsk(err, c.Ref(key.ID), m.Method)
		return viewcache.Result{Err: err, Cacheable: callerr.OutcomeOf(err) == callerr.Rejected && !errors.Is(err, callerr.ErrViewPanicked)}
	}
	return q
}

// load waits for a request, as long as this caller may.
func (v *viewCache) load(ctx context.Context, c *Client, from *running.Call, q viewcache.Query) viewcache.Result {
	if err := from.BeforeNestedCall(); err != nil {
		return viewcache.Result{Err: err}
	}
	ctx, cancel := context.WithTimeout(ctx, c.TimeoutOf(ctx))
	defer cancel()
	r, err := v.results.Load(ctx, q)
	if err != nil {
		r.Err = &actor.AskError{To: c.Ref(q.Key.ID).String(), Request: q.Key.View, Err: err, Waited: "the cache's request has no reply yet"}
	}
	return r
}

const waitCachedView troupe.WaitKind = "cached view"

// waits reports the oldest request once it has taken a second.
func (v *viewCache) waits() []troupe.Wait {
	oldest, sent, count := v.results.Pending()
	if count == 0 || time.Since(sent) < time.Second {
		return nil
	}
	return []troupe.Wait{{
		About: member.About{Type: v.typ.Name, ID: oldest.ID, Held: count},
		What:  waitCachedView, Since: sent, Act: "run: troupe why " + v.typ.Name + " ID",
		Why: fmt.Sprintf("%d cached views of type %q wait for their entities; the oldest is %s of %s", count, v.typ.Name, oldest.View, printable.Quote(oldest.ID)),
	}}
}
