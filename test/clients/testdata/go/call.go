// Call calls the service through the client of oapi-codegen. Usage: call URL
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"reflect"
	"time"

	"github.com/google/uuid"

	"clients/api"
)

func main() {
	log.SetFlags(log.Lshortfile)
	ctx := context.Background()
	c := must(api.NewClientWithResponses(os.Args[1], api.WithRequestEditorFn(header("Authorization", "Bearer token-of-ann"))))
	checkChats(ctx, c)
	checkRuns(ctx, c)

	paid := must(c.AccountPayWithResponse(ctx, nil, api.Payment{Account: "go", Cents: 250}, header("X-Hook-Key", "secret")))
	equal(paid.JSON200, new(int64(250)))
}

func checkChats(ctx context.Context, c *api.ClientWithResponses) {
	message := api.Message{
		Id: uuid.New(), Text: "hi", Mood: api.Happy, At: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC),
		Labels: &[]string{"a"}, Image: &[]byte{1, 2}, Extra: map[string]any{"any": true},
	}
	for range 2 {
		said := must(c.SayWithResponse(ctx, "a/b", "go", &api.SayParams{IdempotencyKey: new("k")}, message))
		equal(said.JSON200, &api.Chat{Author: "ann", Count: 1, Last: &message})
	}
	message.Text = "rude"
	equal(must(c.SayWithResponse(ctx, "a/b", "go", nil, message)).ApplicationproblemJSON409.Detail, "the message is rude")
	equal(must(c.GetChatWithResponse(ctx, "a/b", "go", &api.GetChatParams{Brief: new(true)})).JSON200, &api.Chat{Author: "ann", Count: 1})
}

func checkRuns(ctx context.Context, c *api.ClientWithResponses) {
	slow := api.Order{Slow: new(true)}
	equal(must(c.MakeReportWithResponse(ctx, "go-quick", api.Order{Title: "quick"})).JSON200, &api.Report{Title: "quick"})
	equal(must(c.WorkflowReportStatusWithResponse(ctx, "go-quick", nil)).JSON200, &api.Progress{Status: "succeeded"})

	pending := must(c.WorkflowReportStartWithResponse(ctx, "go-slow", slow))
	equal(pending.StatusCode(), http.StatusAccepted)
	equal(pending.HTTPResponse.Header.Get("Location"), "/reports/go-slow")
	equal(must(c.WorkflowReportSignalApprovedWithResponse(ctx, "go-slow", nil, api.Order{Title: "approved"})).StatusCode(), http.StatusAccepted)
	equal(must(c.MakeReportWithResponse(ctx, "go-slow", slow)).JSON200, &api.Report{Title: "approved"})

	equal(must(c.ForceReportWithResponse(ctx, "go-forced", nil, api.Order{Title: "forced"})).StatusCode(), http.StatusAccepted)
	equal(must(c.MakeReportWithResponse(ctx, "go-forced", slow)).JSON200, &api.Report{Title: "forced"})

	equal(must(c.WorkflowReportStart2WithResponse(ctx, "go-cancelled", slow)).StatusCode(), http.StatusAccepted)
	equal(must(c.CancelReportWithResponse(ctx, "go-cancelled", nil)).StatusCode(), http.StatusAccepted)
	equal(must(c.MakeReportWithResponse(ctx, "go-cancelled", slow)).ApplicationproblemJSON409.Code, "run-cancelled")
}

func header(name, value string) api.RequestEditorFn {
	return func(_ context.Context, r *http.Request) error {
		r.Header.Set(name, value)
		return nil
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		fail(err.Error())
	}
	return v
}

func equal[T any](got, want T) {
	if !reflect.DeepEqual(got, want) {
		fail(fmt.Sprintf("got %+v, want %+v", got, want))
	}
}

func fail(text string) {
	_ = log.Output(3, text) // the program ends anyway
	os.Exit(1)
}
