package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// failTwice fails with a wrapped error until it has been restarted twice.
func failTwice(w workflow.Ctx, _ int) (string, error) {
	effect := w.ID() + " label"
	return step(w, "label", func(context.Context) error {
		if len(recorded(effect)) > 2 {
			return nil
		}
		return entity.Permanent(fmt.Errorf("print: %w", errors.New("no template")))
	})
}

// restartAsOperator leaves a stored cause, the record of a restart, and an operator's action.
func restartAsOperator(r run) {
	r.awaitStatus(workflow.Failed)
	request(http.MethodPut, "/workflows/audited/run?id="+r.id, "operation=Restart")
	r.awaitStatus(workflow.Failed)
	r.awaitResponse("/workflows/audited/runs?cause=no+template", r.id)
	verifyAudit(r)
}

func findAndRestart(r run) {
	r.awaitResponse("/workflows/audited/runs?error=template", r.id)
	must(r.Restart(r.ctx, r.id))
}

func verifyAudit(r run) {
	if minorOf(*generation) >= 8 {
		action := "restart a run of workflow audited"
		if fromRecording := r.from == 1 && *generation > 1; fromRecording {
			action = `"actions":[` // an action is listed for 30 days, but the stored list must still be readable
		}
		r.awaitResponse("/actions", action)
		r.awaitResponse("/workflows/audited/run?id="+r.id, `"status":"failed","step":"label","error":"print: no template"`)
	}
}

// chargeAndShip hangs in its second step, in the generation that starts it.
func chargeAndShip(w workflow.Ctx, from int) (string, error) {
	if _, err := step(w, "charge", nil); err != nil {
		return "", err
	}
	return step(w, "ship", func(ctx context.Context) error { return hangIn(ctx, from) })
}

func restartDuringAStep(r run) {
	r.awaitAttempts("ship", 1)
	must(r.Restart(r.ctx, r.id, workflow.From("charge")))
	r.awaitAttempts("ship", 2)
	equal("the dropped step of "+r.id+" is stored", strings.Contains(string(must(r.Export(r.ctx, r.id))), `"kind": "dropped"`), true)
}

func request(method, path, form string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(form))
	r.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/x-www-form-urlencoded"}}
	management.ServeHTTP(w, r)
	return w
}

func (r run) awaitResponse(path, text string) {
	await(r.ctx, path+" has "+text, true, func() any { return strings.Contains(request(http.MethodGet, path, "").Body.String(), text) })
}
