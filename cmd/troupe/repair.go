package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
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
	action, warning := "replace", "The current states will be lost, and no method will run."
	if r.source == nil {
		action, warning = "erase", "States, events, reminders and dead letters will be deleted permanently."
	}
	if err := r.confirm(ctx, fmt.Sprintf("%s %d of type %s", action, len(planned), r.typ), warning); err != nil {
		return err
	}
	done, err := r.each(ctx, planned, func(id string) error { return r.commit(ctx, id, seen[id]) })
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
		return *current.Seq, nil
	}
	doc, err := r.source(ctx, id)
	if err != nil {
		return 0, err
	}
	doc.Seq, doc.DryRun = cmp.Or(doc.Seq, current.Seq), true
	if *doc.Seq != *current.Seq {
		return 0, fmt.Errorf("%w at sequence number %d; get it again", console.ErrMovedOn, *doc.Seq)
	}
	var next console.State
	if err := r.authorized(ctx, http.MethodPut, "/entity/state?"+query.Encode(), doc, &next); err != nil {
		return 0, err
	}
	for _, line := range difference("state", current.State, next.State) {
		r.note("  %s", line)
	}
	return *doc.Seq, nil
}

// commit repeats its request, with one key, until it has a definite answer.
func (r repairs) commit(ctx context.Context, id string, seq int64) error {
	var m message
	query := url.Values{"type": {r.typ}, "id": {id}, "key": {rand.Text()}}
	method, path, payload := http.MethodDelete, fmt.Sprintf("/entity?seq=%d&", seq), any(nil)
	if r.source != nil {
		doc, err := r.source(ctx, id)
		if err != nil {
			return err
		}
		doc.Seq = &seq
		method, path, payload = http.MethodPut, "/entity/state?", doc
	}
	for began, first := time.Now(), true; ; first = false {
		err := r.authorized(ctx, method, path+query.Encode(), payload, &m)
		status := statusOf(err)
		refused := 0 < status && status < http.StatusInternalServerError || first && status == http.StatusServiceUnavailable
		switch {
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

// difference lists the values that differ between two JSON documents, by their paths. Either may be nil.
func difference(path string, before, after json.RawMessage) (lines []string) {
	var old, next map[string]json.RawMessage
	_, _ = json.Unmarshal(before, &old), json.Unmarshal(after, &next) // nil unless it is an object
	if (old == nil || next == nil) && !bytes.Equal(before, after) {
		return []string{fmt.Sprintf("%s: %s -> %s", path, cmp.Or(string(before), "(none)"), cmp.Or(string(after), "(none)"))}
	}
	all := maps.Clone(old)
	maps.Copy(all, next)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		lines = append(lines, difference(path+"."+key, old[key], next[key])...)
	}
	return lines
}
