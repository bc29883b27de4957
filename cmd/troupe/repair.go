package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/troupe-go/troupe/internal/operations/console"
)

const noState = "no state is stored"

func readState(ctx context.Context, a *app, query url.Values) (doc console.State, err error) {
	err = a.authorized(ctx, http.MethodGet, "/entity/state?"+query.Encode(), nil, &doc)
	if err == nil && doc.Seq == nil {
		err = errors.New("the response has no sequence number: check that --addr is a management port")
	}
	return doc, err
}

// repairs changes entities of one type: it shows each change, asks once, and then commits each on its own.
type repairs struct {
	*app
	typ    string
	source func(ctx context.Context, id string) (console.State, error) // of the new states; nil to erase

	ignoreNotFound bool // an erasure that finds nothing succeeds
}

func (r repairs) run(ctx context.Context, ids []string) error {
	seen := map[string]int64{}
	planned, err := r.each(ctx, ids, func(id string) (err error) {
		seen[id], err = r.preview(ctx, id)
		return err
	})
	if err != nil {
		return err
	}
	action, warning := "repair", "The values that are replaced will be lost, and no method will run."
	if r.source == nil {
		action, warning = "erase", "States, events, reminders, delayed messages and dead letters will be deleted permanently, and tasks cancelled."
	}
	if err := r.confirm(ctx, fmt.Sprintf("%s %d of type %s", action, len(planned), r.typ), warning); err != nil {
		return err
	}
	found := false
	done, err := r.each(ctx, planned, func(id string) error {
		var answer message
		err := r.commit(ctx, id, seen[id], &answer)
		found = found || answer.Message != console.NothingStored
		return err
	})
	if err == nil && !found {
		r.note("warning: none of the %d IDs was found, so nothing was erased; check the type and the IDs", len(done))
	}
	if err == nil && len(done) < len(ids) {
		err = fmt.Errorf("%d of %d are done; the others are named above", len(done), len(ids))
	}
	return err
}

// each returns the IDs for which do has succeeded, or an error if there are none. A failure stops the others only if it has
// its own exit code, as a wrong token has.
func (r repairs) each(ctx context.Context, ids []string, do func(id string) error) (succeeded []string, _ error) {
	for i, id := range ids {
		err := do(id)
		allFailed := i == len(ids)-1 && len(succeeded) == 0
		switch {
		case err == nil:
			succeeded = append(succeeded, id)
		case allFailed || ctx.Err() != nil || errors.As(err, new(exitError)):
			return nil, fmt.Errorf("%s %q: %w", r.typ, id, err)
		default:
			r.note("%s %q: %s", r.typ, id, oneLine(err.Error()))
		}
	}
	return succeeded, nil
}

// preview prints a change, and returns the sequence number that it applies to.
func (r repairs) preview(ctx context.Context, id string) (seq int64, _ error) {
	query := url.Values{"type": {r.typ}, "id": {id}}
	current, err := readState(ctx, r.app, query)
	if err != nil {
		return 0, err
	}
	r.note("%s %q, at sequence number %d", r.typ, id, *current.Seq)
	if current.State == nil {
		r.note("  %s", cmp.Or(current.Error, noState))
	}
	if r.source == nil {
		return 0, r.previewErasure(ctx, id)
	}
	doc, err := r.source(ctx, id)
	if err != nil {
		return 0, err
	}
	doc.Seq, doc.DryRun = cmp.Or(doc.Seq, current.Seq), true
	if doc.Base == nil && *doc.Seq != *current.Seq {
		return 0, fmt.Errorf(`%w at sequence number %d; get it again, or use "troupe state patch"`, console.ErrMovedOn, *doc.Seq)
	}
	var next console.State
	if err := r.put(ctx, query, doc, &next); err != nil {
		return 0, err
	}
	for _, c := range next.Changes {
		r.note("  %s: %s -> %s", c.Path, c.From, c.To)
	}
	if len(next.Notes) > 0 && !doc.RestoreReminders {
		next.Notes = append(next.Notes, "these reminders differ in the backup, and stay as they are unless you pass --reminders")
	}
	for _, line := range append(next.Notes, doc.Notes...) {
		r.note("  %s", line)
	}
	return *doc.Seq, nil
}

func (r repairs) previewErasure(ctx context.Context, id string) error {
	v, err := readInventory(ctx, r.app, r.typ, id)
	lines := v.lines(false)
	for _, line := range lines {
		r.note("  %s", line)
	}
	notFound := err == nil && v.Seq == 0 && len(lines) == 0
	if notFound && !r.ignoreNotFound {
		return errors.New(console.NothingStored)
	}
	return err
}

func (r repairs) put(ctx context.Context, query url.Values, doc console.State, into any) error {
	doc.Notes = nil
	return r.authorized(ctx, http.MethodPut, "/entity/state?"+query.Encode(), doc, into)
}

// commit repeats its request, with one key, until it has a definite answer.
func (r repairs) commit(ctx context.Context, id string, seq int64, m *message) error {
	query := url.Values{"type": {r.typ}, "id": {id}, "key": {rand.Text()}}
	send := func() error { return r.authorized(ctx, http.MethodDelete, "/entity?"+query.Encode(), nil, m) }
	if r.source != nil {
		doc, err := r.source(ctx, id)
		if err != nil {
			return err
		}
		doc.Seq = &seq
		send = func() error { return r.put(ctx, query, doc, m) }
	}
	for began, first := time.Now(), true; ; first = false {
		err := send()
		status := statusOf(err)
		refused := 0 < status && status < http.StatusInternalServerError || first && status == http.StatusServiceUnavailable
		switch {
		case m.Message == console.NothingStored && !r.ignoreNotFound:
			return errors.New(m.Message)
		case err == nil:
			return r.result(map[string]string{"id": id, "message": m.Message}, fmt.Sprintf("%s %q: %s", r.typ, id, m.Message))
		case refused || errors.As(err, new(exitError)):
			return err
		case ctx.Err() != nil || time.Since(began) >= r.timeout:
			return fail(exitUnknown, `outcome unknown; check it with "troupe state get": %w`, err)
		}
		time.Sleep(time.Second)
	}
}
