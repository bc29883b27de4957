//go:build acceptance && unix

package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const (
	// promisedRelease is the one whose docs show the programs that must keep working.
	promisedRelease = "0.13.0"

	libraryModule = "github.com/troupe-go/troupe"
	// docsModule is not part of the library's, so its programs can use only the public API.
	docsModule = "example.com/docs"
)

var (
	// quotedFile matches the comment that names the source of a code block.
	quotedFile = regexp.MustCompile(`(?m)^<!-- (\S+\.go) `)
	// exampleImport matches the import of a package in examples/.
	exampleImport = regexp.MustCompile(`"` + regexp.QuoteMeta(libraryModule) + `/(examples/[^"]+)"`)
)

// testHelpers replaces a test file that the Examples of the packages entity and workflow use, but that imports internal
// packages or has other tests. It lacks its package clause.
const testHelpers = `
import "testing"

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func ok[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
`

// newReaderOfTheRelease returns a reader who has this version's code, and the release's pages after the upgrade steps.
func newReaderOfTheRelease(t *testing.T) *reader {
	r := newReader(t)
	scripts, err := filepath.Abs("../../.ci")
	r.check(err)
	r.pages = filepath.Join(r.home, "released")
	r.run("'" + scripts + "/released' " + promisedRelease + " '" + r.pages + "'")
	r.dir = r.pages
	r.run("'" + scripts + "/upgrade-steps'")
	return r
}

func TestReleasedDocsReadmeAndTutorial(t *testing.T) {
	r := newReaderOfTheRelease(t)
	r.skipsDemos, r.savesFiles = true, true
	r.follow("README.md")
	r.follow("docs/tutorial.md")
	r.run("go test")
}

// The Examples must print what they did in the release. The applications in examples/ must build, and pass
// the tests that the pages quote.
func TestReleasedDocsQuotedCode(t *testing.T) {
	r := newReaderOfTheRelease(t)
	r.dir = filepath.Join(r.home, "docs")
	quoted := r.quotedFiles()
	if len(quoted) < 50 {
		t.Fatalf("the pages quote only these files: %v", quoted)
	}
	for _, file := range quoted {
		r.copyQuoted(file)
	}
	r.save("entity/helpers_test.go", "package entity_test\n"+testHelpers)
	r.save("workflow/helpers_test.go", "package workflow_test\n"+testHelpers)
	r.copyFile("entity/entitytest/testdata/wallet.json")
	r.copyFile("go.mod")
	r.copyFile("go.sum")
	r.run("go mod edit -module " + docsModule + " -require " + libraryModule + "@v0.0.0 -replace " + libraryModule + "=../troupe")
	// All dependencies are the library's, which are downloaded already. Without inlining, the code compiles faster.
	r.run("env GOPROXY=off go test -mod=mod -gcflags='" + docsModule + "/...=-dwarf=false -l' ./...")
}

// quotedFiles returns the source files of the code blocks in the README and in docs. It may name a file several times.
func (r *reader) quotedFiles() (files []string) {
	for _, pattern := range []string{"README.md", "docs/*.md", "docs/*/*.md"} {
		for _, page := range r.glob(pattern) {
			for _, match := range quotedFile.FindAllStringSubmatch(r.read(page), -1) {
				files = append(files, match[1])
			}
		}
	}
	return files
}

// copyQuoted copies a quoted file, and the rest of its application if it belongs to one.
func (r *reader) copyQuoted(file string) {
	switch {
	case strings.HasPrefix(file, "examples/"):
		r.copyFile(file)
		r.copyApplication(filepath.Dir(file))
	case strings.HasPrefix(filepath.Base(file), "example"):
		r.copyFile(file)
	}
}

// copyApplication copies all files of a directory and its subdirectories, except the tests.
func (r *reader) copyApplication(dir string) {
	for _, file := range r.glob(dir + "/*") {
		info, err := os.Stat(filepath.Join(r.pages, file))
		r.check(err)
		if info.IsDir() {
			r.copyApplication(file)
		} else if !strings.HasSuffix(file, "_test.go") {
			r.copyFile(file)
		}
	}
}

// copyFile copies a file of the release to the same path in the current directory, together with the packages of
// examples/ that it imports.
func (r *reader) copyFile(file string) {
	text := r.read(file)
	r.check(os.MkdirAll(filepath.Join(r.dir, filepath.Dir(file)), 0o750))
	r.save(file, exampleImport.ReplaceAllString(text, `"`+docsModule+`/$1"`))
	for _, match := range exampleImport.FindAllStringSubmatch(text, -1) {
		r.copyApplication(match[1])
	}
}

func (r *reader) glob(pattern string) []string {
	files, err := fs.Glob(os.DirFS(r.pages), pattern)
	r.check(err)
	return files
}
