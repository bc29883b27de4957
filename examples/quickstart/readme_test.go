//go:build acceptance && unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A reader runs the shell blocks of a page as they are written. The comment after a curl line is what it must print.
type reader struct {
	t       *testing.T
	home    string // has the clone, and the reader's own directories beside it
	pages   string // the source tree whose pages and programs are read
	dir     string // the current directory
	nodes   []terminal
	streams []func() // check what the streams have printed
	curls   int

	skipsDemos bool // passes over the lines that run or install the clone's own programs
	savesFiles bool // saves the whole file that the tutorial quotes, instead of following the page's code
}

// A terminal runs one line. Its signals reach all processes of that line, as Ctrl-C does.
type terminal struct {
	*exec.Cmd
	log string
}

func (t terminal) signal(s syscall.Signal) error { return syscall.Kill(-t.Process.Pid, s) }

func (t terminal) output() ([]byte, error) { return os.ReadFile(t.log) }

// start runs a line in the background, with the machine's own settings for modules.
func (r *reader) start(line string) terminal {
	log, err := os.CreateTemp(r.home, "log")
	r.check(err)
	defer log.Close()
	t := terminal{exec.CommandContext(r.t.Context(), "sh", "-c", "exec "+line), log.Name()}
	t.Dir, t.Stdout, t.Stderr = r.dir, log, log
	t.Env = slices.DeleteFunc(t.Environ(), func(v string) bool { return strings.HasPrefix(v, "TROUPE_") })
	t.Env = append(t.Env, "GOBIN="+filepath.Join(r.home, "bin"), "no_proxy=localhost,"+os.Getenv("no_proxy"))
	t.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	t.Cancel = func() error { return t.signal(syscall.SIGKILL) }
	r.check(t.Start())
	r.t.Cleanup(func() { _ = t.Wait() })
	return t
}

// run runs a line to its successful end.
func (r *reader) run(line string) {
	t := r.start(line)
	if err := t.Wait(); err != nil {
		out, _ := t.output()
		r.t.Fatalf("%s: %v\n%s", line, err, out)
	}
}

// serve starts a node, and waits until it has been compiled and has opened its ports.
func (r *reader) serve(line string) {
	node := r.start(line)
	r.expect(line, "Dashboard: http", 5*time.Minute, node.output)
	r.nodes = append(r.nodes, node)
}

func (r *reader) read(file string) string {
	text, err := os.ReadFile(filepath.Join(r.pages, file))
	r.check(err)
	return string(text)
}

func (r *reader) save(file, text string) {
	r.check(os.WriteFile(filepath.Join(r.dir, file), []byte(text), 0o600))
}

// newProgram saves the first program of a page in an empty directory beside the clone, and goes there.
func (r *reader) newProgram(dir, page string) {
	r.dir = filepath.Join(r.home, dir)
	r.check(os.Mkdir(r.dir, 0o750))
	for _, rest := range strings.Split(r.read(page), "```go\n")[1:] {
		code, _, _ := strings.Cut(rest, "```")
		if strings.Contains(code, "package main\n") {
			r.save("main.go", code)
			return
		}
	}
	r.t.Fatalf("%s has no program", page)
}

// edit does what the tutorial says about a code block, which it quotes from a file.
func (r *reader) edit(file, code string) {
	const start, join = "func start(", "\t_, err := entity.Join("
	name := filepath.Base(file)
	switch {
	case r.savesFiles:
		r.save(name, r.read(file))
	case strings.HasPrefix(code, "package main\n"):
		r.save(name, code)
	case strings.HasPrefix(code, start):
		before, _, _ := strings.Cut(r.saved(name), start)
		r.save(name, strings.Replace(before, "\t\""+libraryModule+"/gateway\"\n", "", 1)+code)
	default:
		r.save(name, strings.Replace(r.saved(name), join, code+join, 1))
	}
}

func (r *reader) saved(file string) string {
	text, err := os.ReadFile(filepath.Join(r.dir, file))
	r.check(err)
	return string(text)
}

func (r *reader) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *reader) expect(command, want string, within time.Duration, output func() ([]byte, error)) {
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		got, err := output()
		if err == nil && want != "" && strings.Contains(string(got), want) {
			return
		}
		if time.Since(began) > within {
			r.t.Fatalf("%s: %v; want %q in:\n%s", command, err, want, got)
		}
	}
}

func (r *reader) curl(command, want string) {
	r.curls++
	within := time.Minute // a reader would repeat a GET, but a write must work the first time
	switch {
	case strings.HasPrefix(command, "curl -N"):
		stream := r.start(command)
		r.expect(command, "data: ", within, stream.output)
		r.streams = append(r.streams, func() { r.expect(command, want, within, stream.output) })
		return
	case strings.Contains(command, " -d "), strings.Contains(command, " -X "):
		within = 0
	}
	r.expect(command, want, within, func() ([]byte, error) {
		cmd := exec.CommandContext(r.t.Context(), "sh", "-c", command)
		cmd.Env = []string{"PATH=" + os.Getenv("PATH")} // no proxy
		return cmd.Output()
	})
}

func (r *reader) stop() {
	for _, node := range r.nodes {
		r.check(node.signal(syscall.SIGINT))
	}
	for _, node := range r.nodes {
		_ = node.Wait() // an interrupted "go run" fails even if its program does not
		out, err := node.output()
		r.check(err)
		if text := string(out); strings.Contains(text, "\nexit status ") || strings.Contains(text, "\nsignal: ") {
			r.t.Fatalf("%v has not stopped cleanly:\n%s", node.Args, text)
		}
	}
	r.nodes = nil
}

func (r *reader) follow(page string) {
	shell := false
	for rest := r.read(page); rest != ""; {
		var line string
		line, rest, _ = strings.Cut(rest, "\n")
		command, want, _ := strings.Cut(line, "  # ")
		switch {
		case strings.HasPrefix(line, "```"):
			shell = line == "```sh"
		case line == "<!-- examples/quickstart/main.go -->":
			r.newProgram("wallet", page)
		case strings.HasPrefix(line, "<!-- examples/tutorial/"):
			code, _, _ := strings.Cut(strings.TrimPrefix(rest, "```go\n"), "```")
			r.edit(strings.Fields(line)[1], code)
		case !shell:
		case r.skipsDemos && strings.Contains(line, " ./examples/"):
		case strings.HasPrefix(line, "go run ./examples/lobby "):
			r.serve(line)
			r.curl("curl -fL http://localhost:8080", "<title>")
			r.stop()
		case line == "go run .", strings.HasPrefix(line, "go run . node "):
			r.serve(line)
		case strings.HasPrefix(line, "go "):
			r.run(line)
		case strings.HasPrefix(line, "curl "):
			r.curl(command, want)
		case strings.HasPrefix(line, "# Stop "):
			r.stop()
		case strings.HasPrefix(line, "# Crash node 0 "):
			r.check(r.nodes[0].signal(syscall.SIGQUIT))
			_ = r.nodes[0].Wait() // a crash
			r.nodes = r.nodes[1:]
		case !strings.HasPrefix(line, "# "):
			r.t.Fatalf("%s: the test does not know %q", page, line)
		}
	}
	for _, check := range r.streams {
		check()
	}
	if r.stop(); r.curls < 4 {
		r.t.Fatalf("%s has only %d curl lines", page, r.curls)
	}
	r.curls = 0
}

// newReader returns a reader who is in a fresh clone.
func newReader(t *testing.T) *reader {
	home := t.TempDir()
	r := &reader{t: t, home: home, dir: home}
	repository := os.Getenv("TROUPE_TEST_REPOSITORY")
	if repository == "" {
		t.Fatal("TROUPE_TEST_REPOSITORY is not set: run `make acceptance`")
	}
	r.run("git clone '" + repository + "' troupe")
	r.dir = filepath.Join(home, "troupe")
	r.pages = r.dir
	return r
}

func TestAcceptanceTheReadmeAndTheTutorialWorkAsWritten(t *testing.T) {
	r := newReader(t)
	r.follow("README.md")
	r.follow("docs/tutorial.md")
	for _, file := range r.glob("examples/tutorial/*.go") {
		_, got, _ := strings.Cut(r.saved(filepath.Base(file)), "package main\n")
		if _, want, _ := strings.Cut(r.read(file), "package main\n"); got != want {
			t.Errorf("the tutorial does not lead to %s, but to:\n%s", file, got)
		}
	}

	r.newProgram("demo", "docs/guides/entities.md")
	_, commands, _ := strings.Cut(r.read("docs/README.md"), "```sh\n")
	commands, _, _ = strings.Cut(commands, "```")
	if !strings.HasSuffix(commands, "go run .\n") {
		t.Fatalf("the commands of docs/README.md do not run the program: %q", commands)
	}
	for line := range strings.Lines(commands) {
		r.run(line)
	}
}
