package workflow_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func TestADeclarationStartsSignalsAndStreamsItsRuns(t *testing.T) {
	word, echoed := workflow.NewSignal[string]("word"), entity.NewStream[string]("echoed")
	echoes := workflow.New("echo", func(w workflow.Ctx, _ entity.None) (string, error) {
		heard, err := word.Wait(w, "hear", time.Minute)
		if err != nil {
			return "", err
		}
		return workflow.Step(w, "say", func(ctx context.Context) (string, error) { return heard, echoed.Write(ctx, heard) })
	})
	callers := entity.Stored[int]("caller")
	shout := entity.Method(callers, "shout", func(_ *int, c entity.Ctx, text string) (entity.None, error) {
		return entity.None{}, word.Send(c, echoes, "e1", text)
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(t.Context(), sandbox, entity.Sharding{}, echoed, echoes, callers))

	if err := echoes.Start(t.Context(), "e1", entity.None{}); !errors.Is(err, entity.ErrNotJoined) {
		t.Errorf("a start without a node: %v; want ErrNotJoined", err)
	}
	equal(t, echoes.Start(ctx, "e1", entity.None{}), nil)
	ok(shout(ctx, callers, "ann", "hello"))
	equal(t, ok(echoes.Result(ctx, "e1")), "hello")
	var chunks string
	for c, err := range echoed.Read(ctx, echoes, "e1", 0) {
		chunks += ok(c, err).Value
	}
	equal(t, chunks, "hello")
}
