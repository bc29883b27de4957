//go:build (full || acceptance) && unix

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/tier"
)

var (
	consoleBlock = regexp.MustCompile("(?s)```console(\n.*?)\n```")
	nodeCommand  = regexp.MustCompile(`^(dadbot node (\d) .*) & (\w+)=\$!$`)
)

// TestTheClassicScenes runs each section of the page in its own directory, with free ports in place
// of the default ones.
func TestTheClassicScenes(t *testing.T) {
	tier.Need(t, tier.Processes)
	t.Parallel()
	page, err := os.ReadFile("../../docs/scenes.md")
	if err != nil {
		t.Fatal(err)
	}
	programs := t.TempDir()
	out, err := exec.CommandContext(t.Context(), "go", "build", "-o", programs, "../account").CombinedOutput()
	if err != nil {
		t.Fatalf("build account: %v\n%s", err, out)
	}
	err = os.Symlink(binary, filepath.Join(programs, "dadbot"))
	if err != nil {
		t.Fatal(err)
	}
	scenes := strings.Split(string(page), "\n## ")[1:]
	if len(scenes) == 0 {
		t.Fatal("the page has no scenes")
	}
	for _, scene := range scenes {
		title, _, _ := strings.Cut(scene, "\n")
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			newConsole(t, programs).play(scene)
		})
	}
}

// A console runs the commands of one scene.
type console struct {
	t         *testing.T
	dir       string
	env       []string          // includes the variables with the nodes' process IDs
	addresses *strings.Replacer // from the default addresses to free ones
	nodes     []*exec.Cmd
}

func newConsole(t *testing.T, programs string) *console {
	t.Helper()
	var pairs []string
	for i := range 5 {
		free := freePorts(t, 3)
		pairs = append(pairs, local(defaultPort+i), free[0], fmt.Sprint("localhost:", 8080+i), free[1], fmt.Sprint("localhost:", 8551+i), free[2])
	}
	c := &console{t: t, dir: t.TempDir(), addresses: strings.NewReplacer(pairs...)}
	c.env = []string{"PATH=" + programs + ":" + os.Getenv("PATH")} // no proxy
	t.Cleanup(func() {
		c.wait() // the end of the test's context has killed the nodes
		if t.Failed() {
			c.showLogs()
		}
	})
	return c
}

func (c *console) play(scene string) {
	blocks := consoleBlock.FindAllStringSubmatch(scene, -1)
	if len(blocks) == 0 {
		c.t.Fatal("the scene has no commands")
	}
	for _, block := range blocks {
		for _, step := range strings.Split(block[1], "\n$ ")[1:] {
			line, want, _ := strings.Cut(step, "\n")
			c.run(line, want)
		}
	}
}

func (c *console) run(line, want string) {
	program, _, _ := strings.Cut(line, " ")
	onlyReads := program == "grep" || program == "cat" || program == "curl" && !strings.Contains(line, "--json")
	switch {
	case nodeCommand.MatchString(line):
		c.startNode(line)
	case line == "wait":
		c.wait()
	case onlyReads:
		eventually(c.t, line, func() error { return c.prints(line, want) })
	default:
		err := c.prints(line, want)
		if err != nil {
			c.t.Fatalf("%s: %v", line, err)
		}
	}
}

func (c *console) command(line string) *exec.Cmd {
	cmd := exec.CommandContext(c.t.Context(), "bash", "-o", "pipefail", "-c", c.addresses.Replace(line))
	cmd.Dir, cmd.Env = c.dir, c.env
	return cmd
}

func (c *console) startNode(line string) {
	m := nodeCommand.FindStringSubmatch(line)
	command, variable := m[1], m[3]
	i, _ := strconv.Atoi(m[2]) // one digit
	command += fmt.Sprintf(" -listen %s -http localhost:%d -manage localhost:%d", local(defaultPort+i), 8080+i, 8551+i)
	if !strings.Contains(command, "-store") {
		command += " -seeds " + strings.Join(defaultSeeds(), ",")
	}
	node := c.command("exec " + command)
	err := node.Start()
	if err != nil {
		c.t.Fatalf("%s: %v", line, err)
	}
	c.nodes = append(c.nodes, node)
	c.env = append(c.env, fmt.Sprint(variable, "=", node.Process.Pid))
}

func (c *console) wait() {
	for _, node := range c.nodes {
		_ = node.Wait() // a scene may have killed or downed it
	}
	c.nodes = nil
}

// prints returns an error unless the line succeeds with the wanted output. In want, "…" stands for
// any text within a line, and a line with only "…" for any further lines.
func (c *console) prints(line, want string) error {
	out, err := c.command(line).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w:\n%s", err, out)
	}
	pattern := regexp.QuoteMeta(c.addresses.Replace(want)) + "\n"
	pattern = strings.ReplaceAll(pattern, "\n…\n", "\n(?s:.*)")
	pattern = strings.ReplaceAll(pattern, "…", ".*")
	got := strings.TrimSpace(string(out)) + "\n"
	if !regexp.MustCompile("^" + pattern + "$").MatchString(got) {
		return fmt.Errorf("got:\n%swant:\n%s", got, want)
	}
	return nil
}

func (c *console) showLogs() {
	logs, _ := filepath.Glob(filepath.Join(c.dir, "*.log")) // the pattern is valid
	for _, name := range logs {
		text, err := os.ReadFile(name)
		c.t.Logf("%s (%v):\n%s", name, err, text)
	}
}
