package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/workflow"
)

// A patch has empty lists and maps, which the release does not pass on.
type patch struct {
	Labels []string       `json:"labels,omitempty"`
	Counts map[string]int `json:"counts,omitempty"`
	Absent []string       `json:"absent,omitempty"`
	Legs   []struct {
		Stops []string `json:"stops,omitempty"`
	} `json:"legs"`
}

const patchBody = `{"labels":[],"counts":{},"legs":[{},{"stops":[]}]}`

var (
	boards  = entity.Stored[int]("board")
	apply   = entity.Method(boards, "apply", func(n *int, _ entity.Ctx, _ patch) (int, error) { *n++; return *n, nil })
	applied = entity.View(boards, "applied", func(n *int, _ entity.None) (int, error) { return *n, nil })

	patched = workflow.NewSignal[patch]("patched")
	ended   = workflow.NewSignal[bool]("ended")
	review  = newWorkflow("review", func(w workflow.Ctx, _ patch) (n int, err error) {
		if _, err := ended.Wait(w, "end", entity.Forever); err != nil {
			return 0, err
		}
		for ; err == nil; n++ {
			_, err = patched.Wait(w, fmt.Sprint("patch ", n), 0)
		}
		return n - 1, nil
	})
)

// repeatPatches sends this generation's requests, and repeats those of all earlier ones.
func repeatPatches(ctx context.Context, node *troupe.Node) {
	client, reviews := must(boards.Join(node, sharding)), must(review.Join(node, sharding))
	api := gateway.New(gateway.AllowAll)
	gateway.Post(api, "/boards/{id}", client, apply)
	gateway.Start(api, "/reviews/{id}", reviews)
	gateway.Signal(api, "/reviews/{id}/patch", reviews, patched)
	post := func(path, key, prefer, want string) {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, path, strings.NewReader(patchBody))
		r.Header.Set("Idempotency-Key", key)
		r.Header.Set("Prefer", prefer)
		api.ServeHTTP(w, r)
		equal("POST "+path+" with the key "+key, fmt.Sprint(w.Code, " ", strings.TrimSpace(w.Body.String())), want)
	}
	for g := 1; g <= *generation; g++ {
		id := fmt.Sprint(g)
		post("/boards/"+id, "call", "", "200 1")
		post("/boards/"+id, "stored", "respond-async", "202 {}")
		await(ctx, "patches of board "+id, 2, func() any { return must(applied(ctx, client, id, entity.None{})) })
		post("/boards/"+id, "stored", "", "200 2")
		post("/reviews/"+id, "start", "", "202 {}")
		post("/reviews/"+id+"/patch", "signal", "", "202 {}")
		if *last {
			check(ended.Send(ctx, reviews, id, true))
			equal("signals of review "+id, must(reviews.Result(ctx, id)), 1)
		}
	}
}
