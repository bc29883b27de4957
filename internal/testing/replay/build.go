// Package replay builds a package's tests with an edited copy of Go's runtime, in which a seed
// decides every random choice and the order of goroutines. Command test/replay describes its limits.
package replay

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
)

// A Program is a test binary. Several runs may use it at once.
type Program struct {
	// Inexact is the reason why the program has the ordinary runtime, or nil.
	Inexact error

	binary, packageDir string
}

// Build compiles the tests of a package into dir. The texts in sources take the place of the files
// at their absolute paths. If the edits do not fit this release of Go, it leaves them out.
func Build(ctx context.Context, dir, pkg string, sources map[string]string) (*Program, error) {
	library, err := runGo(ctx, "", "list", "-m", "-f", "{{.Dir}}", "github.com/troupe-go/troupe")
	if err != nil {
		return nil, err
	}
	packageDir, err := runGo(ctx, "", "list", "-f", "{{.Dir}}", pkg)
	if err != nil {
		return nil, err
	}
	sources, err = withSizes(sources, library, packageDir)
	if err != nil {
		return nil, err
	}
	if err := applyEdits(sources, library, libraryEdits); err != nil { // these do not depend on the release of Go
		return nil, err
	}
	p := &Program{binary: filepath.Join(dir, "test.exe"), packageDir: packageDir}
	p.Inexact = p.compileWithEdits(ctx, sources)
	if p.Inexact == nil {
		return p, nil
	}
	return p, p.compile(ctx, sources)
}

func (p *Program) compileWithEdits(ctx context.Context, sources map[string]string) error {
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		return fmt.Errorf("they are for linux/amd64, and this is %s/%s", runtime.GOOS, runtime.GOARCH)
	}
	root, err := runGo(ctx, p.packageDir, "env", "GOROOT")
	if err != nil {
		return err
	}
	all := maps.Clone(sources)
	all[filepath.Join(root, "src/runtime/replay.go")] = addedSource
	err = applyEdits(all, filepath.Join(root, "src"), edits)
	if err != nil {
		return err
	}
	return p.compile(ctx, all)
}

func (p *Program) compile(ctx context.Context, sources map[string]string) error {
	overlay, err := writeOverlay(filepath.Dir(p.binary), sources)
	if err != nil {
		return err
	}
	// With -trimpath, a run does not depend on the directory of the checkout.
	_, err = runGo(ctx, p.packageDir, "test", "-c", "-tags=full", "-trimpath", "-vet=off", "-overlay", overlay, "-o", p.binary)
	return err
}

// writeOverlay returns the path of a file for the go command's flag -overlay.
func writeOverlay(dir string, sources map[string]string) (string, error) {
	replace := map[string]string{}
	for path, text := range sources {
		copied := filepath.Join(dir, fmt.Sprint(len(replace), "_", filepath.Base(path)))
		replace[path] = copied
		if err := os.WriteFile(copied, []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	data, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, data, 0o600)
}

func runGo(ctx context.Context, dir string, args ...string) (string, error) {
	var problems bytes.Buffer
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir, cmd.Stderr = dir, &problems
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0")
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w\n%s", args[0], err, &problems)
	}
	return strings.TrimSpace(string(out)), nil
}
