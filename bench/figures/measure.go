package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/troupe-go/troupe/bench/internal/figure"
	"github.com/troupe-go/troupe/bench/internal/report"
)

// trialCommit stands for the commit in the result of a trial.
const trialCommit = "trial"

func (s section) measure(ctx context.Context, trial bool) (result, error) {
	commit, err := measuredCommit(ctx, trial)
	if err != nil {
		return result{}, err
	}
	passes := s.passes
	if trial {
		passes = 1
	}
	var measured []figure.Row
	for _, st := range slices.Repeat(s.steps, passes) {
		output, err := st.run(trial)
		if err != nil {
			return result{}, err
		}
		measured = append(measured, st.rows(output)...)
	}
	machine := fmt.Sprintf("%d cores of %s", runtime.NumCPU(), report.CPUName())
	return result{commit, machine, medians(measured), comparedRounds(s.name, measured)}, nil
}

// run returns the output of the step's command, or those of its concurrent variants one after the other.
func (s step) run(trial bool) (string, error) {
	if s.concurrent == nil {
		return shell(s.commandLine(trial))
	}
	outputs := make([]string, len(s.concurrent))
	failures := make([]error, len(s.concurrent))
	var running sync.WaitGroup
	for i, arguments := range s.concurrent {
		running.Go(func() { outputs[i], failures[i] = shell(s.commandLine(trial) + " " + arguments) })
	}
	running.Wait()
	return strings.Join(outputs, "\n"), errors.Join(failures...)
}

func (s step) commandLine(trial bool) string {
	if trial {
		return s.command + " " + s.trial
	}
	return s.command + " " + s.full
}

func (s step) rows(output string) []figure.Row {
	read := s.read
	if read == nil {
		read = figure.Parse
	}
	rows := read(output)
	for i := range rows {
		rows[i].Name = s.prefix + rows[i].Name
	}
	return rows
}

// measuredCommit refuses uncommitted changes outside the manual, because the commit would not
// identify the measured code.
func measuredCommit(ctx context.Context, trial bool) (string, error) {
	if trial {
		return trialCommit, nil
	}
	changes, err := exec.CommandContext(ctx, "git", "status", "--porcelain", "--", ":!docs", ":!*.md").Output()
	if err != nil {
		return "", fmt.Errorf("git status: %w", err)
	}
	if len(changes) > 0 {
		return "", fmt.Errorf("commit these changes first:\n%s", changes)
	}
	commit, err := exec.CommandContext(ctx, "git", "rev-parse", "--short=8", "HEAD").Output()
	if err != nil {
		return "", fmt.Errorf("git rev-parse: %w", err)
	}
	return strings.TrimSpace(string(commit)), nil
}

// shell runs a command, and both shows and returns its output. It has no context: an interrupt from
// the terminal reaches the command too, which then stops its own servers.
//
// The caller's settings of the compiler and the collector are left out. Those of CI turn off inlining.
func shell(command string) (string, error) {
	fmt.Println("$", command)
	var output strings.Builder
	cmd := exec.Command("bash", "-e", "-c", command)
	cmd.Env = append(os.Environ(), figure.Variable+"=1", "GOFLAGS=", "GOGC=", "GOMEMLIMIT=")
	cmd.Stdout, cmd.Stderr = io.MultiWriter(os.Stdout, &output), os.Stderr
	err := cmd.Run()
	if err != nil {
		return "", fmt.Errorf("%s: %w", command, err)
	}
	return output.String(), nil
}
