//go:build unix

package faulttest

import (
	"bufio"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// BuildCommand returns the path of the command troupe.
func BuildCommand(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "troupe")
	out, err := exec.CommandContext(t.Context(), "go", "build", "-o", path, "github.com/troupe-go/troupe/cmd/troupe").CombinedOutput()
	if err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	return path
}

// Copy runs "troupe copy" once the registrations of the killed nodes have expired, and passes each line of its output to observe.
func (c *Cluster) Copy(troupe, from, to string, observe func(line string)) {
	c.t.Helper()
	c.Eventually(func() error {
		cmd := exec.CommandContext(c.t.Context(), troupe, "copy", from, to)
		out, err := cmd.StdoutPipe()
		if err != nil {
			return err
		}
		cmd.Stderr = cmd.Stdout
		if err := cmd.Start(); err != nil {
			return err
		}
		var last string
		for lines := bufio.NewScanner(out); lines.Scan(); {
			last = lines.Text()
			if !strings.Contains(last, "stop all nodes first") {
				c.t.Log(last)
				observe(last)
			}
		}
		if err := cmd.Wait(); err != nil {
			return errors.Join(err, fmt.Errorf("troupe copy: %s", last))
		}
		return nil
	})
}
