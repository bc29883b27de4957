//go:build full || acceptance

package gateway_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

type (
	Labelled struct {
		Labels []string `json:"labels,omitempty"`
	}
	edit struct {
		Labelled
		Counts map[string]int      `json:"counts,omitempty"`
		Blob   []byte              `json:"blob,omitempty"`
		Ranks  []rank              `json:"ranks,omitempty"`
		Limit  *int                `json:"limit,omitempty"`
		Inner  Labelled            `json:"inner,omitzero"`
		Old    Labelled            `cbor:"1,keyasint,omitempty" json:"old,omitzero"`
		Maybe  *Labelled           `json:"maybe,omitempty"`
		List   []Labelled          `json:"list,omitempty"`
		Pair   [2]Labelled         `cbor:"pair" json:"pair,omitzero"`
		ByID   map[UUID]*Labelled  `json:"byID,omitempty"`
		ByName map[string]Labelled `json:"byName,omitempty"`
	}
)

// given lists the lists, maps and pointers that are not nil.
func given(v reflect.Value, path string) (paths []string) {
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for f, value := range v.Fields() {
			paths = append(paths, given(value, path+"."+f.Name)...)
		}
	case kind != reflect.Array && (kind != reflect.Pointer && kind != reflect.Slice && kind != reflect.Map || v.IsNil()):
	case kind == reflect.Pointer:
		paths = append(given(v.Elem(), path), path)
	default:
		paths = []string{fmt.Sprint(path, "=", v.Len())}
		for key, value := range v.Seq2() {
			paths = append(paths, given(value, fmt.Sprint(path, "/", key))...)
		}
	}
	slices.Sort(paths)
	return paths
}

func (e edit) String() string { return strings.Join(given(reflect.ValueOf(e), ""), " ") }

// An editor keeps what its method, and the task that it starts, have seen.
type editor struct {
	typ  *entity.Type[[]string]
	edit entity.Op[[]string, edit, string]
	seen entity.ViewOp[[]string, entity.None, []string]
}

var describeEdit = entity.NewTask[edit, string]("describe")

func newEditor(codec wire.Codec) (e editor) {
	e.typ = entity.Stored[[]string]("editor-"+codec.Name(), entity.Codec(codec))
	described := entity.Method(e.typ, "described", func(seen *[]string, _ entity.Ctx, r entity.Result[string]) (none entity.None, _ error) {
		*seen = append(*seen, r.Value)
		return none, r.Err
	})
	e.edit = entity.Method(e.typ, "edit", func(seen *[]string, c entity.Ctx, arg edit) (string, error) {
		*seen = append(*seen, arg.String())
		entity.Start(c, describeEdit, arg, described)
		return arg.String(), nil
	})
	e.seen = entity.View(e.typ, "seen", func(seen *[]string, _ entity.None) ([]string, error) { return *seen, nil })
	return e
}

func TestEmptyListsAndMapsArrive(t *testing.T) {
	const id, empty = "6ba7b8109dad11d180b400c04fd430c8", `{"labels":[]}`
	bodies := []string{
		`{}`, empty, `{"labels":null,"counts":{},"blob":"","ranks":[],"limit":0,"list":[],"byName":{}}`, `{"ranks":["admin"],"maybe":{}}`,
		`{"inner":` + empty + `,"old":` + empty + `,"maybe":` + empty + `}`,
		`{"list":[{},` + empty + `,{"labels":["a"]}],"pair":[{},` + empty + `]}`,
		`{"byID":{"` + id + `":` + empty + `},"byName":{"b":{},"<é>":` + empty + `}}`,
	}
	for _, codec := range []wire.Codec{wire.CBOR, wire.JSON} {
		t.Run(codec.Name(), func(t *testing.T) {
			e, edited := newEditor(codec), workflow.NewSignal[edit]("edited")
			child := workflow.New("child", func(_ workflow.Ctx, input edit) (string, error) { return input.String(), nil })
			flow := workflow.New("edits", func(w workflow.Ctx, input edit) ([]string, error) {
				signal, signalErr := edited.Wait(w, "edited", time.Hour)
				called, callErr := workflow.Call(w, "call", e.edit, "called", input)
				ofChild, childErr := workflow.Child(w, "child", child, w.ID(), input)
				return []string{input.String(), signal.String(), called, ofChild}, errors.Join(signalErr, callErr, childErr)
			}, workflow.Codec(codec))
			onCluster(t, 1, setup{}, func(t *testing.T, c *troupetest.Cluster[*server]) {
				s := c.App(0)
				editors, editorErr := e.typ.Join(c.Node(0))
				runs, runErr := flow.Join(c.Node(0))
				_, childErr := child.Join(c.Node(0))
				check(errors.Join(editorErr, runErr, childErr, describeEdit.Join(c.Node(0), func(_ context.Context, e edit) (string, error) { return e.String(), nil })))
				gateway.Patch(s.API, "/editors/{id}", editors, e.edit)
				gateway.Start(s.API, "/edits/{id}", runs)
				gateway.Signal(s.API, "/edits/{id}/edit", runs, edited)
				for i, body := range bodies {
					var sent edit
					check(json.Unmarshal([]byte(body), &sent))
					id, want := fmt.Sprint(i), slices.Repeat([]string{sent.String()}, 6)
					reply, _ := json.Marshal(sent.String())
					s.want(202, "{}", "PATCH /editors/"+id, body, "Prefer: respond-async")
					for range 2 {
						s.want(200, string(reply), "PATCH /editors/"+id, body, "Idempotency-Key: call")
						s.want(202, "{}", "PATCH /editors/"+id, body, "Idempotency-Key: stored", "Prefer: respond-async")
						s.want(202, "{}", "POST /edits/"+id, body)
					}
					s.want(202, "{}", "POST /edits/"+id+"/edit", body, "Idempotency-Key: signal")
					time.Sleep(5 * time.Second)
					if got, err := e.seen(t.Context(), editors, id, entity.None{}); !slices.Equal(got, want) {
						t.Errorf("%s: the methods and tasks saw %q, %v; want %s", body, got, err, sent)
					}
					if got, err := runs.Result(t.Context(), id); !slices.Equal(got, want[:4]) {
						t.Errorf("%s: the run saw %q, %v; want %s", body, got, err, sent)
					}
				}
			})
		})
	}
}
