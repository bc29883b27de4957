package replay

import (
	"context"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/troupe-go/troupe/internal/testing/replay/seed"
)

// A Run describes one execution of a program.
type Run struct {
	Seed    uint64
	Args    []string
	Env     []string      // the process inherits no variables, since they could change the run
	Timeout time.Duration // in real time; the process then prints its stacks and fails
}

// A Result is the outcome of a run.
type Result struct {
	Passed   bool
	TimedOut bool
	Trace    string // the hash of all goroutine switches in synctest bubbles, with some counts; may be empty
	Log      string // standard output and standard error
}

// Run executes the program in a new process, with a new path and a new temporary directory.
// A failed test is no error.
func (p *Program) Run(ctx context.Context, r Run) (Result, error) {
	dir, err := os.MkdirTemp(filepath.Dir(p.binary), "run")
	if err != nil {
		return Result{}, err
	}
	defer os.RemoveAll(dir)
	binary := filepath.Join(dir, filepath.Base(p.binary))
	if err := os.Link(p.binary, binary); err != nil {
		return Result{}, err
	}
	log, err := os.Create(filepath.Join(dir, "log")) // a pipe would make the process wait for its reader
	if err != nil {
		return Result{}, err
	}
	defer log.Close()

	limited, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	cmd := exec.CommandContext(limited, binary, r.Args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = p.packageDir, r.environment(dir), log, log
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) }
	cmd.WaitDelay = 10 * time.Second
	exit := cmd.Run()
	switch {
	case ctx.Err() != nil:
		return Result{}, ctx.Err()
	case cmd.ProcessState == nil && limited.Err() == nil:
		return Result{}, exit
	}
	data, err := os.ReadFile(log.Name())
	text := string(data)
	return Result{Passed: exit == nil, TimedOut: exit != nil && limited.Err() != nil, Trace: lastTrace(text), Log: text}, err
}

func (r Run) environment(tempDir string) []string {
	schedule := r.Seed%math.MaxInt32 + 1 // a setting has 32 bits, and 0 turns the edits off
	yieldEvery := []int{0, 16, 128}[r.Seed%3]
	own := []string{
		fmt.Sprintf("GODEBUG=replay=%d,replayyield=%d", schedule, yieldEvery),
		fmt.Sprint(seed.Variable, "=", r.Seed),
		"TMPDIR=" + tempDir, "TMP=" + tempDir, "TZ=UTC",
	}
	return append(own, r.Env...)
}

func lastTrace(log string) (trace string) {
	for line := range strings.Lines(log) {
		if rest, ok := strings.CutPrefix(line, "replay: trace "); ok {
			trace = strings.TrimSpace(rest)
		}
	}
	return trace
}
