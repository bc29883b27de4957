package manage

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
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/statepatch"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

// repairWithin is just below the timeout of the dashboard's requests.
const repairWithin = 9 * time.Second

// repairRoutes serves /entity and /entity/state.
type repairRoutes struct {
	node    *troupe.Node
	guard   guard
	allowed bool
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

func badRequest(format string, args ...any) error {
	return fmt.Errorf("%w%.0w", fmt.Errorf(format, args...), store.ErrBadArgument)
}

func (rr repairRoutes) target(path string) target {
	type writes = map[string]http.HandlerFunc
	if path == "/entity" {
		return target{read: reading(rr.show).behind(rr.guard.admitsToData).read, writes: writes{http.MethodDelete: rr.serve(repair.erase)}, forbidden: true}
	}
	return target{read: rr.serve(repair.get), writes: writes{http.MethodPut: rr.serve(repair.set)}, forbidden: true, maxBody: console.MaxState}
}

func (rr repairRoutes) serve(do func(repair, context.Context) (any, error)) func(http.ResponseWriter, *http.Request) {
	return func(w http.ResponseWriter, r *http.Request) {
		reads := isRead(r)
		if reads && !rr.guard.admitsToData(w, r) { // the handler has checked the token of a change
			return
		}
		if !reads && !rr.allowed {
			writeMessage(w, http.StatusForbidden, "repairs are disabled on this node: start it with -manage-allow-repairs or TROUPE_MANAGE_ALLOW_REPAIRS=true (without package app, set manage.Options.AllowRepairs)")
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), repairWithin)
		defer cancel()
		var doc any
		p, err := rr.parse(w, r)
		if err == nil {
			doc, err = do(p, entity.WithKey(ctx, p.key))
		}
		if err != nil {
			doc = map[string]string{"message": err.Error()}
		}
		writeJSON(w, repairStatus(err), doc)
	}
}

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

// ownTypes begin the names of Troupe's own entity types.
var ownTypes = []string{workflow.TypePrefix, "task.", "limit.", "stream.", "troupe."}

func isOwnType(name string) bool {
	return slices.ContainsFunc(ownTypes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// repairableTypes returns the names of the application's durable types that a node has joined.
func repairableTypes(n *troupe.Node) (names []string) {
	for _, region := range shard.Regions(n) {
		name := region.TypeName()
		if typ := console.Find(n.Component, name); typ != nil && typ.Repairer != nil && !isOwnType(name) {
			names = append(names, name)
		}
	}
	return names
}

func (rr repairRoutes) parse(w http.ResponseWriter, r *http.Request) (p repair, err error) {
	q, err := url.ParseQuery(r.URL.RawQuery)
	for name, values := range q { // a misspelt seq must not erase unconditionally
		if len(values) > 1 || !slices.Contains([]string{"type", "id", "seq", "key"}, name) {
			return p, badRequest("the parameter %.80q is unknown or repeated", name)
		}
	}
	name := q.Get("type")
	typ := console.Find(rr.node.Component, name)
	switch {
	case err != nil || name == "" || q.Get("id") == "":
		return p, badRequest("type and id are required, in a valid query")
	case isOwnType(name):
		return p, badRequest("workflows, tasks, limits and streams are internal; to delete a run, use: troupe workflows delete")
	case typ == nil || typ.Repairer == nil:
		return p, badRequest("this node has no durable type %.80q of package entity", name)
	}
	p = repair{typ: typ.Repairer, stored: newStoredReader(rr.node, name, q.Get("id")), header: w.Header(), id: q.Get("id"), seq: console.AnySeq}
	if q.Has("seq") {
		p.seq, err = strconv.ParseInt(q.Get("seq"), 10, 64)
		if err != nil || p.seq < 0 {
			return p, badRequest("seq must be a sequence number")
		}
	}
	p.body, err = io.ReadAll(http.MaxBytesReader(w, r.Body, console.MaxState))
	if key := q.Get("key"); key != "" { // another request with the key is then no repeat
		p.key = fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %d %s", key, p.seq, p.body)))
	}
	return p, err
}

func (p repair) get(ctx context.Context) (any, error) {
	if p.seq == 0 {
		return nil, badRequest("sequence numbers begin at 1")
	}
	state, seq, err := p.typ.PeekAt(ctx, p.id, max(p.seq, 0))
	if errors.Is(err, persist.ErrUnreadable) {
		return console.State{Seq: &seq, Error: err.Error()}, nil
	}
	return stateDocument(seq, state), err
}

func (p repair) set(ctx context.Context) (any, error) {
	if p.typ.NewState() == nil {
		return nil, badRequest("the type is event-sourced: correct the entity with a new event or an Upcast, or erase it")
	}
	doc, err := console.ParseState(p.body)
	if err != nil {
		return nil, badRequest("the body: %w", err)
	}
	request, preview, err := planRepair(ctx, p, doc)
	if err != nil || doc.DryRun {
		p.header.Set(unchangedHeader, "true")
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

type erasureAnswer struct {
	Message string `json:"message"`
	Found   bool   `json:"found"`
}

func (p repair) erase(ctx context.Context) (any, error) {
	if len(p.body) > 0 {
		return nil, badRequest("an erasure takes no body, and has no dry run")
	}
	h, v, err := p.stored.survey(ctx)
	if err != nil || h.Head == 0 && v.Empty() { // an erasure would store the ID for good
		p.header.Set(unchangedHeader, "true")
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
