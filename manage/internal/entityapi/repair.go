package entityapi

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/statepatch"
	"github.com/troupe-go/troupe/manage/internal/report"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
)

// repairWithin is just below the timeout of the dashboard's requests.
const repairWithin = 9 * time.Second

// States shows, replaces and erases the states of entities.
type States struct{ Node *troupe.Node }

// Get answers with an entity's state.
func (rr States) Get(w http.ResponseWriter, r *http.Request) { rr.serve(w, r, repair.get) }

// Set replaces or patches an entity's state.
func (rr States) Set(w http.ResponseWriter, r *http.Request) { rr.serve(w, r, repair.set) }

// Erase erases an entity.
func (rr States) Erase(w http.ResponseWriter, r *http.Request) { rr.serve(w, r, repair.erase) }

// serve is like web.JSON, but has a longer deadline, and the statuses of repairStatus.
func (rr States) serve(w http.ResponseWriter, r *http.Request, do func(repair, context.Context) (any, error)) {
	ctx, cancel := context.WithTimeout(r.Context(), repairWithin)
	defer cancel()
	var doc any
	p, err := rr.parse(w, r)
	if err == nil {
		doc, err = do(p, entity.WithKey(ctx, p.key))
	}
	if err != nil {
		doc = web.Message(err.Error())
	}
	web.WriteJSON(w, repairStatus(err), doc)
}

// A repair is a request about the state of one entity.
type repair struct {
	typ     console.Repairer
	stored  storedReader
	header  http.Header // of the response
	id, key string
	seq     int64 // of the query, or console.AnySeq
	body    []byte
}

// repairStatus returns the status for the result of a repair. A repair is a call to the entity, so
// its other errors have the statuses of a call.
func repairStatus(err error) int {
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return http.StatusRequestEntityTooLarge
	case errors.Is(err, store.ErrBadArgument):
		return http.StatusBadRequest
	case errors.Is(err, persist.ErrGap):
		return http.StatusGone
	case errors.Is(err, console.ErrMovedOn), errors.Is(err, statepatch.ErrConflict):
		return http.StatusConflict
	case errors.Is(err, deliver.ErrPending):
		return http.StatusAccepted
	}
	return callStatus[entity.OutcomeOf(err)]
}

// parse validates a request, and reads its body.
func (rr States) parse(w http.ResponseWriter, r *http.Request) (p repair, err error) {
	q, err := url.ParseQuery(r.URL.RawQuery)
	for name, values := range q { // a misspelt seq must not erase unconditionally
		if len(values) > 1 || !slices.Contains([]string{"type", "id", "seq", "key"}, name) {
			return p, web.BadRequest("the parameter %.80q is unknown or repeated", name)
		}
	}
	name := q.Get("type")
	typ := console.Find(rr.Node.Component, name)
	switch {
	case err != nil || name == "" || q.Get("id") == "":
		return p, web.BadRequest("type and id are required, in a valid query")
	case report.IsOwnType(name):
		return p, web.BadRequest("workflows, tasks, limits and streams are internal; to delete a run, use: troupe workflows delete")
	case typ == nil || typ.Repairer == nil:
		return p, web.BadRequest("this node has no durable type %.80q of package entity", name)
	}
	p = repair{typ: typ.Repairer, stored: newStoredReader(rr.Node, name, q.Get("id")), header: w.Header(), id: q.Get("id"), seq: console.AnySeq}
	if q.Has("seq") {
		p.seq, err = strconv.ParseInt(q.Get("seq"), 10, 64)
		if err != nil || p.seq < 0 {
			return p, web.BadRequest("seq must be a sequence number")
		}
	}
	p.body, err = io.ReadAll(http.MaxBytesReader(w, r.Body, console.MaxState))
	if key := q.Get("key"); key != "" { // another request with the key is then no repeat
		p.key = fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %d %s", key, p.seq, p.body)))
	}
	return p, err
}

// get returns the state at the sequence number of the query, or the latest. An unreadable state is
// no error, because the operator needs its sequence number to replace it.
func (p repair) get(ctx context.Context) (any, error) {
	if p.seq == 0 {
		return nil, web.BadRequest("sequence numbers begin at 1")
	}
	state, seq, err := p.typ.PeekAt(ctx, p.id, max(p.seq, 0))
	if errors.Is(err, persist.ErrUnreadable) {
		return console.State{Seq: &seq, Error: err.Error()}, nil
	}
	return stateDocument(seq, state), err
}

// set replaces or patches the state, or previews that.
func (p repair) set(ctx context.Context) (any, error) {
	if p.typ.NewState() == nil {
		return nil, web.BadRequest("the type is event-sourced: correct the entity with a new event or an Upcast, or erase it")
	}
	doc, err := console.ParseState(p.body)
	if err != nil {
		return nil, web.BadRequest("the body: %w", err)
	}
	request, preview, err := planRepair(ctx, p, doc)
	if err != nil || doc.DryRun {
		p.header.Set(web.UnchangedHeader, "true")
		return preview, err
	}
	text := "the state is replaced"
	if request.Patch != nil {
		text = "the state is patched"
	} else if doc.RestoreReminders {
		text += fmt.Sprintf("; reminders set: %d, cancelled: %d", len(request.Set), len(request.Cancel))
	} else if len(preview.Notes) > 0 {
		text += ", but its reminders differ from those in the backup"
	}
	return map[string]string{"message": text}, p.typ.Repair(ctx, p.id, request)
}

// erasureAnswer is the response to an erasure. Found is false if there was nothing to erase.
type erasureAnswer struct {
	Message string `json:"message"`
	Found   bool   `json:"found"`
}

// erase erases the entity with its messages, reminders, tasks and dead letters.
func (p repair) erase(ctx context.Context) (any, error) {
	if len(p.body) > 0 {
		return nil, web.BadRequest("an erasure takes no body, and has no dry run")
	}
	h, v, err := p.stored.survey(ctx)
	if err != nil || h.Head == 0 && v.Empty() { // an erasure would store the ID for good
		p.header.Set(web.UnchangedHeader, "true")
		if err == nil {
			err = p.typ.MarkErased(ctx, p.id)
		}
		return erasureAnswer{Message: console.NothingStored}, err
	}
	erased, err := p.typ.Erase(ctx, p.id, p.seq)
	v.DeadLetters.More, v.Tasks.More = erased.Letters > 0, erased.Tasks > 0 // the erasure has searched them all
	switch {
	case erased.Repeat:
		return erasureAnswer{"erased by an earlier request with this key", true}, err
	case h.Head > h.Snapshot.Origin || !v.Empty():
		return erasureAnswer{"erased; " + erased.String(), true}, err
	case h.Head == 0:
		return erasureAnswer{Message: console.NothingStored}, err
	}
	return erasureAnswer{Message: "it was already deleted, and nothing else is stored under this ID"}, err
}
