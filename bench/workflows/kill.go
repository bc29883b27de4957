package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"time"

	"github.com/troupe-go/troupe/workflow"
)

// ticking prints a line in each step, which tells the parent process where the run executes.
var ticking = workflow.New("ticking", func(w workflow.Ctx, steps int) (int, error) {
	for i := range steps {
		_, err := workflow.Step(w, strconv.Itoa(i), func(context.Context) (int, error) {
			fmt.Println("step")
			time.Sleep(50 * time.Millisecond)
			return i, nil
		})
		if err != nil {
			return i, err
		}
	}
	return steps, nil
})

// serve runs a node until its standard input ends. Each line there starts the run.
func serve(ctx context.Context, name string) {
	node, stop := start(ctx, name)
	defer stop()
	runs := must(ticking.Join(node))
	fmt.Println("up")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		check(runs.Start(ctx, "run", 10_000))
	}
}

// A process is a node in another process.
type process struct {
	*exec.Cmd
	in io.Writer
}

// spawn starts a process, which is sent to steps whenever it begins one.
func spawn(ctx context.Context, steps chan<- *process) *process {
	cmd := exec.CommandContext(ctx, must(os.Executable()), "-url", *url, "-schema", *schema, "-host", "kill")
	cmd.Stderr = os.Stderr
	p, lines := &process{cmd, must(cmd.StdinPipe())}, bufio.NewScanner(must(cmd.StdoutPipe()))
	check(cmd.Start())
	if !lines.Scan() {
		panic("a node did not start")
	}
	go func() {
		for lines.Scan() {
			select {
			case steps <- p:
			default:
			}
		}
		check(lines.Err())
		_ = cmd.Wait() // it was killed
	}()
	return p
}

func kills(ctx context.Context) {
	const settle = 3 * time.Second
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	steps := make(chan *process)
	first := spawn(ctx, steps)
	spawn(ctx, steps)
	must(fmt.Fprintln(first.in))
	var took []float64
	for range 5 {
		spawn(ctx, steps)
		time.Sleep(settle)
		victim := <-steps
		began := time.Now()
		check(victim.Process.Kill())
		for <-steps == victim {
		}
		took = append(took, time.Since(began).Seconds())
		time.Sleep(settle)
	}
	fmt.Printf("from kill -9 to the next step: median %.2f s, longest %.2f s %.2f\n", median(took), slices.Max(took), took)
}
