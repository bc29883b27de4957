package arch

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// sources returns the repository's files with the given suffix, by path.
func sources(t *testing.T, suffix string) map[string]string {
	t.Helper()
	top, found := os.DirFS(root(t)), map[string]string{}
	err := fs.WalkDir(top, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, suffix) || strings.HasPrefix(name, "bin/") {
			return err
		}
		text, err := fs.ReadFile(top, name)
		found[name] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// testNames returns the set of tests that the files declare.
func testNames(code map[string]string) map[string]bool {
	tests := map[string]bool{}
	declared := regexp.MustCompile(`func (Test\w+)`)
	for _, text := range code {
		for _, m := range declared.FindAllStringSubmatch(text, -1) {
			tests[m[1]] = true
		}
	}
	return tests
}

func TestEveryGuaranteeHasTests(t *testing.T) {
	const list, index = "test/arch/testdata/guarantees.txt", "docs/reference/guarantees.md"
	tests := testNames(sources(t, "_test.go"))
	var stated, tested []string
	pages, guarantee := sources(t, ".md"), regexp.MustCompile(`(?m)^### Guarantee: (.*)`)
	for page, text := range pages {
		if path.Dir(page) != path.Dir(index) {
			continue
		}
		for _, m := range guarantee.FindAllStringSubmatch(text, -1) {
			stated = append(stated, m[1])
			if page != index && !strings.Contains(pages[index], "("+path.Base(page)+"#"+anchors(m[0])[0]+")") {
				t.Errorf("%s has no link to the guarantee %q in %s", index, m[1], page)
			}
		}
	}
	for _, m := range regexp.MustCompile(`(?m)^([^#\n].*): (Test.*)`).FindAllStringSubmatch(sources(t, list)[list], -1) {
		tested = append(tested, m[1])
		for name := range strings.FieldsSeq(m[2]) {
			if !tests[name] {
				t.Errorf("%s: the guarantee %q names %s, which does not exist", list, m[1], name)
			}
		}
	}
	slices.Sort(stated)
	slices.Sort(tested)
	if len(stated) == 0 || !slices.Equal(stated, tested) {
		t.Errorf("%s has the guarantees\n%q\nand %s has tests for\n%q", path.Dir(index), stated, list, tested)
	}
}

// Error messages name pages, and released programs go on printing them.
func TestPagesThatTheCodeNamesExist(t *testing.T) {
	pages := sources(t, ".md")
	named := regexp.MustCompile(`\bdocs/[\w/-]+\.md`)
	for file, text := range sources(t, ".go") {
		for _, page := range named.FindAllString(text, -1) {
			if pages[page] == "" {
				t.Errorf("%s names %s, which does not exist", file, page)
			}
		}
	}
	if !slices.Contains(anchors(pages["docs/operations/deployment.md"]), "service-meshes") {
		t.Error(`docs/operations/deployment.md lacks the section "Service meshes", which /why names`)
	}
}

var indentation = regexp.MustCompile(`(?m)^\t+`)

// unindented lets a page show the inside of a function without its indentation.
func unindented(code string) string { return indentation.ReplaceAllString(code, "") }

// Code does not count, and the remedy moves text, so it never loses a fact.
func TestGuidesLeaveRareCasesToTheReference(t *testing.T) {
	const limit = 1250
	word := regexp.MustCompile(`\S*\w\S*`)
	for page, text := range sources(t, ".md") {
		if path.Dir(page) != "docs/guides" {
			continue
		}
		words := len(word.FindAllString(codeBlock.ReplaceAllString(text, ""), -1))
		if words > limit {
			t.Errorf("%s has %d words of prose, want at most %d: move rare cases to its page in docs/reference", page, words, limit)
		}
	}
}

func TestReferencePagesAreShort(t *testing.T) {
	const limit = 3000
	word := regexp.MustCompile(`\S*\w\S*`)
	for page, text := range sources(t, ".md") {
		words := len(word.FindAllString(text, -1))
		if path.Dir(page) == "docs/reference" && words > limit {
			t.Errorf("%s has %d words, want at most %d: give one of its subjects a page", page, words, limit)
		}
	}
}

func TestPackageOverviewsShowCompiledCode(t *testing.T) {
	code := sources(t, ".go")
	shownMain := regexp.MustCompile(`(?s)//\tfunc main\(\) \{\n(.*?)//\t\}\n`)
	commentMark := regexp.MustCompile(`(?m)^//`)
	for file, example := range map[string]string{"workflow/workflow.go": "workflow/example_guide_test.go", "app/app.go": "app/example_counter_test.go"} {
		m := shownMain.FindStringSubmatch(code[file])
		if m == nil || !strings.Contains(unindented(code[example]), unindented(commentMark.ReplaceAllString(m[1], ""))) {
			t.Errorf("the program in the comment of %s is missing, or differs from %s", file, example)
		}
	}
}

func TestTheManualMatchesTheCode(t *testing.T) {
	code := sources(t, ".go")
	tests := testNames(code)
	for page, text := range sources(t, ".md") {
		each := func(pattern string, ok func(m []string) bool) {
			for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
				if !ok(m) {
					t.Errorf("%s: %s is missing or has changed", page, m[1])
				}
			}
		}
		exists := func(name string) bool { _, err := fs.Stat(os.DirFS(root(t)), name); return err == nil }
		each("`(Test[A-Z]\\w+)`", func(m []string) bool { return tests[m[1]] })
		each(`(?:^|[\s(*])!?\[[^\]]+\]\(([\w./-]+)[#)]`, func(m []string) bool { return exists(path.Join(path.Dir(page), m[1])) })
		each("(?s)<!-- (\\S+\\.go) -->\n```go\n(.*?)```", func(m []string) bool {
			if showsPrograms(page) && program.MatchString(m[0]) {
				return true // see TestTheManualsProgramsCompileAndMatchTheirSources
			}
			for part := range strings.SplitSeq(m[2], "\n\n") {
				if !strings.Contains(unindented(code[m[1]]), unindented(part)) {
					return false
				}
			}
			return true
		})
		if page == "docs/architecture.md" {
			each("`(\\w+/[\\w./]+|\\w+\\.go)`", func(m []string) bool { return exists(m[1]) })
		}
	}
}
