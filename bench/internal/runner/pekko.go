//go:build unix

package runner

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/troupe-go/troupe/bench/work"
)

const (
	pekkoStep   = 6 * time.Minute // a warm-up or a run
	pekkoStyles = "typed,lean"
)

// Pekko builds the driver in dir with Maven and returns its two styles. stop ends their JVMs.
func Pekko(ctx context.Context, dir string) (systems []System, stop func(), err error) {
	if out, err := exec.CommandContext(ctx, "mvn", "-B", "-q", "-f", dir, "compile").CombinedOutput(); err != nil {
		return nil, nil, fmt.Errorf("build the Pekko driver, which needs Maven and a JDK: %w\n%s", err, out)
	}
	p := &pekko{path: filepath.Join(dir, "pekko"), jvms: map[string]*jvm{}}
	s, err := Open(ctx, p.path)
	for style := range strings.SplitSeq(pekkoStyles, ",") {
		s.Name = "pekko-" + style
		s.run = func(ctx context.Context, w work.Work, l Limits) (work.Result, error) { return p.run(ctx, w, style, l) }
		systems = append(systems, s)
	}
	return systems, p.stop, err
}

// pekko keeps warm JVMs between rounds. A local work has one for each style. The remote works share
// one cluster, and so do the sharded ones.
type pekko struct {
	path   string
	family string
	jvms   map[string]*jvm // by the styles that they run
}

func (p *pekko) run(ctx context.Context, w work.Work, style string, l Limits) (r work.Result, err error) {
	family, _, _ := strings.Cut(w.Name, "-")
	styles := pekkoStyles
	if family != "remote" && family != "sharded" {
		family, styles = w.Name, style
	}
	if family != p.family || w.Unit == work.Bytes { // memory is measured in a new JVM
		p.stop()
	}
	if p.family = family; p.jvms[styles] == nil {
		j, err := startJVM(ctx, p.path, w.Name, l)
		if err != nil {
			return r, err
		}
		p.jvms[styles] = j
	}
	j := p.jvms[styles]
	if j.warm != w.Name {
		j.warm, err = w.Name, j.step("warm", w, styles, new(float64))
	}
	if err == nil {
		err = j.step("run", w, style, &r)
	}
	if err != nil {
		p.stop()
		return r, fmt.Errorf("%w%s", err, said(&j.problems))
	}
	return r, r.Check(w)
}

func (p *pekko) stop() {
	for _, j := range p.jvms {
		j.signal(syscall.SIGKILL)
		_ = j.cmd.Wait() // killed
	}
	clear(p.jvms)
}

// A jvm is a process group that is suspended between steps, so that it takes no time from others.
type jvm struct {
	cmd      *exec.Cmd
	in       io.Writer
	out      io.Reader
	problems bytes.Buffer
	warm     string // the work
}

func startJVM(ctx context.Context, path, workName string, l Limits) (j *jvm, err error) {
	j = &jvm{cmd: exec.CommandContext(ctx, path, "serve", workName)}
	j.cmd.Env = append(os.Environ(), "GOMAXPROCS="+strconv.Itoa(l.Procs))
	j.cmd.Stderr, j.cmd.SysProcAttr = &j.problems, &syscall.SysProcAttr{Setpgid: true}
	if j.in, err = j.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if j.out, err = j.cmd.StdoutPipe(); err != nil {
		return nil, err
	}
	return j, j.cmd.Start()
}

func (j *jvm) signal(s syscall.Signal) {
	_ = syscall.Kill(-j.cmd.Process.Pid, s) // the next step notices a group that has ended
}

func (j *jvm) step(verb string, w work.Work, styles string, result any) error {
	j.signal(syscall.SIGCONT)
	defer j.signal(syscall.SIGSTOP)
	defer time.AfterFunc(pekkoStep, func() { j.signal(syscall.SIGKILL) }).Stop()
	if _, err := fmt.Fprintln(j.in, verb, w.Name, w.N, styles); err != nil {
		return err
	}
	return json.NewDecoder(j.out).Decode(result)
}
