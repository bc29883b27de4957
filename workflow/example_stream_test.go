package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

var (
	Tokens = entity.NewStream[string]("tokens")
	Turn   = workflow.New("turn", func(w workflow.Ctx, _ string) (entity.None, error) {
		return workflow.Step(w, "answer", generate, entity.Backoff(time.Millisecond, time.Second))
	})
)

func generate(ctx context.Context) (entity.None, error) {
	for _, token := range []string{"Hello", ", world"} {
		if err := Tokens.Write(ctx, token); err != nil {
			return entity.None{}, err
		}
		if entity.TaskAttempt(ctx) == 1 {
			return entity.None{}, errors.New("the model has hung up")
		}
	}
	return entity.None{}, nil
}

func Example_stream() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, Tokens, Turn)
	check(err)
	check(Turn.Start(ctx, "turn-1", "Say hello"))
	text := ""
	for chunk, err := range Tokens.Read(ctx, Turn, "turn-1", 0) {
		check(err)
		if chunk.Reset {
			text = ""
		}
		text += chunk.Value
		fmt.Printf("%q\n", text)
	}
	// Output:
	// "Hello"
	// ""
	// "Hello"
	// "Hello, world"
}

// A reader that only wants what is left of a long stream begins at its oldest chunk.
func Example_oldestChunk() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	check(Tokens.In(sandbox))
	logs, err := workflow.New("log", func(w workflow.Ctx, turn int) (entity.None, error) {
		_, err := workflow.Step(w, "write", func(ctx context.Context) (entity.None, error) {
			return entity.None{}, Tokens.Write(ctx, strings.Repeat(".", 250_000))
		})
		if err != nil || turn == 270 {
			return entity.None{}, err
		}
		return entity.None{}, workflow.Continue(w, turn+1)
	}).In(sandbox)
	check(err)
	check(logs.Start(ctx, "build", 0))
	_, err = logs.Result(ctx, "build")
	check(err)
	for _, after := range []int64{0, entity.Oldest} {
		for chunk, err := range Tokens.Read(ctx, logs, "build", after) {
			fmt.Printf("%q %v\n", chunk.Step, errors.Is(err, entity.ErrGap))
			break
		}
	}
	// Output:
	// "" true
	// "write@5" false
}
