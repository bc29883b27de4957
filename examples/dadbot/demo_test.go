//go:build full || acceptance

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/manage"
)

func TestDemo(t *testing.T) {
	t.Parallel()
	withDemo(t, func(d *demo, _ *os.Process, in io.Writer) {
		fmt.Fprintln(in, "crash 2")
		eventually(t, "two nodes", busy(d, 2))
		fmt.Fprintln(in, "restart 2")
		eventually(t, "three nodes again", busy(d, 3))
	})
}

func TestDemoCleansUpWhenItsTerminalCloses(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows cannot send SIGHUP")
	}
	t.Parallel()
	if signal.Ignored(syscall.SIGHUP) { // as under nohup; a child inherits that, but not a handler
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	withDemo(t, func(d *demo, p *os.Process, _ io.Writer) {
		if err := p.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the nodes to stop", func() error {
			if _, _, err := get("http://" + d.manage(0) + "/alive"); err == nil {
				return errors.New("node 0 answers")
			}
			return nil
		})
	})
}

// withDemo runs test against a demo with traffic, and checks that the demo leaves nothing behind.
func withDemo(t *testing.T, test func(*demo, *os.Process, io.Writer)) {
	tier.Need(t, tier.Processes)
	d := new(demo)
	eventually(t, "free ports", func() error { return d.parse([]string{"-port", fmt.Sprint(lastPort.Add(30) - 29)}) })
	var out strings.Builder
	dir := t.TempDir()
	cmd := exec.Command(binary, "demo", "-port", fmt.Sprint(d.port))
	cmd.Stdout, cmd.Stderr, cmd.Env = &out, &out, append(os.Environ(), "TMPDIR="+dir)
	in, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		fmt.Fprintln(in, "quit")
		if err := cmd.Wait(); err != nil || t.Failed() || !strings.Contains(out.String(), "http://"+d.manage(2)+"/ui/") {
			t.Errorf("the demo ended with %v:\n%s", err, &out)
		}
		left, _ := os.ReadDir(dir)
		if _, _, err := get("http://" + d.manage(0) + "/alive"); err == nil || len(left) > 0 {
			t.Errorf("a node or the files %v outlived the demo", left)
		}
	}()
	eventually(t, "three nodes with traffic", busy(d, 3))
	test(d, cmd.Process, in)
}

func busy(d *demo, nodes int) func() error {
	return func() error {
		var o manage.Overview
		_, body, _ := get("http://" + d.manage(0) + "/cluster/overview")
		if json.Unmarshal([]byte(body), &o) != nil || len(o.Nodes) != nodes || !strings.Contains(body, `"numEntities":1`) {
			return fmt.Errorf("the overview is %s", body)
		}
		return nil
	}
}
