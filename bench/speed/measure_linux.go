package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const stepTimeout = 2 * time.Minute

// A bench runs measurements one at a time.
type bench struct {
	dir      string
	db       *server
	failures int

	jvm    *exec.Cmd // suspended between its measurements
	jvmIn  io.Writer
	jvmOut *json.Decoder
}

// measureAll runs every work once in each round. Every second round is in reverse order, so that the same side
// does not always meet the writes that the previous row has left for the disk.
func (b *bench) measureAll(ctx context.Context, rows []row, end time.Time) map[work][]sample {
	var works []work
	for _, r := range rows {
		for _, w := range []work{r.troupe, r.release(), r.peer} {
			skip := w.name == "" || w.build == released && *release == "" || w.build == "" && !*usePekko
			if !skip && !slices.Contains(works, w) {
				works = append(works, w)
			}
		}
	}
	if err := b.warmPekko(ctx, works); err != nil {
		fmt.Fprintln(os.Stderr, "Pekko:", err)
		b.failures++
		works = slices.DeleteFunc(works, func(w work) bool { return w.build == "" })
	}
	results := map[work][]sample{}
	for round, took := 1, time.Duration(0); round <= *rounds && (round == 1 || time.Until(end) > took); round++ {
		began := time.Now()
		for _, w := range works {
			measure := b.measure
			if w.build == "" {
				measure = b.measurePekko
			}
			if s, err := measure(ctx, w); ctx.Err() != nil {
				return results
			} else if err != nil {
				fmt.Fprintf(os.Stderr, "%s %s: %v\n", w.build, w.name, err)
				b.failures++
			} else {
				results[w] = append(results[w], s)
			}
		}
		slices.Reverse(works)
		took = time.Since(began)
		fmt.Fprintf(os.Stderr, "round %d took %v\n", round, took.Round(time.Second))
	}
	return results
}

// group returns a command that runs in a process group of its own, which ends with ctx.
func group(ctx context.Context, path string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

var resultLine = regexp.MustCompile(` (\d+) \(\d+-\d+\)$`)

// measure runs one measurement of bench/durable or bench/messages, in a new process and schema.
func (b *bench) measure(ctx context.Context, w work) (s sample, err error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout+*duration)
	defer cancel()
	cmd := group(ctx, filepath.Join(b.dir, w.build, w.program), "-url", b.db.url, "-marks", "-rounds", "1", "-for", duration.String(),
		"-only", "^"+regexp.QuoteMeta(w.name)+"$", map[string]string{"durable": "-grow=false", "messages": "-reminders=0"}[w.program])
	cmd.Env = append(os.Environ(), "GOGC=", "GOMEMLIMIT=off")
	if w.processors > 0 {
		cmd.Env = append(cmd.Env, fmt.Sprint("GOMAXPROCS=", w.processors))
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return s, err
	}
	var before usage
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if lines.Text() == "start" {
			before = b.db.usage(ctx, cmd.Process.Pid)
		} else if count, ok := strings.CutPrefix(lines.Text(), "stop "); ok {
			operations, _ := strconv.ParseFloat(count, 64)
			s = b.db.usage(ctx, cmd.Process.Pid).since(before, operations)
		} else if match := resultLine.FindStringSubmatch(lines.Text()); match != nil {
			s.value, _ = strconv.ParseFloat(match[1], 64)
		}
	}
	if err = cmd.Wait(); err == nil && s.value == 0 {
		err = errors.New("no result")
	}
	return s, err
}

// steady runs durable -steady, and adds the costs of an operation to each of its rows.
func (b *bench) steady(ctx context.Context, length time.Duration, args []string) error {
	cmd := group(ctx, filepath.Join(b.dir, current, "durable"), append([]string{"-url", b.db.url, "-marks", "-steady", length.String()}, args...)...)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	var before usage
	cost := "CPU in the node + PostgreSQL, WAL"
	for lines := bufio.NewScanner(out); lines.Scan(); {
		count, stop := strings.CutPrefix(lines.Text(), "stop ")
		if !stop && lines.Text() != "start" {
			fmt.Println(lines.Text(), "", cost)
			continue
		}
		operations, _ := strconv.ParseFloat(count, 64)
		now := b.db.usage(ctx, cmd.Process.Pid)
		cost, before = costs([]sample{now.since(before, operations)}), now
	}
	return cmd.Wait()
}

// warmPekko starts a JVM if any work needs one, and runs each until the compilers are quiet.
func (b *bench) warmPekko(ctx context.Context, works []work) (err error) {
	works = slices.DeleteFunc(slices.Clone(works), func(w work) bool { return w.build != "" })
	if len(works) == 0 {
		return nil
	}
	if out, err := exec.CommandContext(ctx, "mvn", "-B", "-q", "-f", "bench/pekko", "compile").CombinedOutput(); err != nil {
		return fmt.Errorf("build, which needs Maven and a JDK: %w\n%s", err, out)
	}
	cmd := group(ctx, "bench/pekko/pekko", "serve", "persist")
	cmd.Env = append(os.Environ(), "BENCH_PG_PORT="+b.db.port)
	in, err1 := cmd.StdinPipe()
	out, err2 := cmd.StdoutPipe()
	if err := errors.Join(err1, err2, cmd.Start()); err != nil {
		return err
	}
	b.jvm, b.jvmIn, b.jvmOut = cmd, in, json.NewDecoder(out)
	for _, w := range works {
		if err := b.askPekko("warm", w, new(float64)); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) askPekko(verb string, w work, result any) error {
	signal := func(s syscall.Signal) { _ = syscall.Kill(-b.jvm.Process.Pid, s) } // the read notices an exit
	signal(syscall.SIGCONT)
	defer signal(syscall.SIGSTOP)
	defer time.AfterFunc(stepTimeout+*duration, func() { signal(syscall.SIGKILL) }).Stop()
	if _, err := fmt.Fprintln(b.jvmIn, verb, w.name, duration.Milliseconds(), "typed"); err != nil {
		return err
	}
	return b.jvmOut.Decode(result)
}

// measurePekko estimates the costs. They include a lead-in of a tenth of the time, for which it
// assumes the same rate, and a count of the rows.
func (b *bench) measurePekko(ctx context.Context, w work) (sample, error) {
	var result struct{ Value float64 }
	before := b.db.usage(ctx, b.jvm.Process.Pid)
	err := b.askPekko("run", w, &result)
	s := b.db.usage(ctx, b.jvm.Process.Pid).since(before, result.Value*1.1*duration.Seconds())
	s.value = result.Value
	if err == nil {
		_, err = b.db.conn.Exec(ctx, `TRUNCATE event_journal CASCADE`) // or it is vacuumed during the next measurement
	}
	return s, err
}

func (b *bench) stopPekko() {
	if b.jvm != nil {
		_, _ = b.jvm.Cancel(), b.jvm.Wait() // killed
	}
}
