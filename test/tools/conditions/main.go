// Command conditions reports if and switch statements that hide an unrelated assignment or call before
// their condition. It checks the lines that were added since a commit: conditions COMMIT.
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "conditions:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return errors.New("usage: conditions COMMIT, in the root of the repository")
	}
	git := exec.Command("git", "diff", "--no-color", "--no-ext-diff", "--no-prefix", "-M", "-U0", args[0], "--", "*.go")
	git.Stderr = os.Stderr
	diff, err := git.Output()
	if err != nil {
		return fmt.Errorf("git diff: %w", err)
	}
	added, found := addedLines(string(diff)), 0
	for _, path := range slices.Sorted(maps.Keys(added)) {
		lines, err := hidingLines(path, nil)
		if err != nil {
			return err
		}
		for _, line := range lines {
			if added[path][line] {
				fmt.Printf("%s:%d: write the statement before the condition on its own line\n", path, line)
				found++
			}
		}
	}
	if found > 0 {
		return fmt.Errorf("%d conditions hide a statement", found)
	}
	return nil
}

var hunkHeader = regexp.MustCompile(`^@@ -\S+ \+(\d+)(?:,(\d+))? @@`)

// addedLines returns the numbers of the added lines in each file of a diff without context.
func addedLines(diff string) map[string]map[int]bool {
	added := map[string]map[int]bool{}
	path := ""
	for line := range strings.Lines(diff) {
		if name, ok := strings.CutPrefix(line, "+++ "); ok {
			path = strings.TrimSpace(name)
		}
		m := hunkHeader.FindStringSubmatch(line)
		if m == nil || m[2] == "0" {
			continue
		}
		first, _ := strconv.Atoi(m[1]) // the pattern has matched digits
		count, _ := strconv.Atoi(m[2]) // absent for one line
		if added[path] == nil {
			added[path] = map[int]bool{}
		}
		for i := range max(count, 1) {
			added[path][first+i] = true
		}
	}
	return added
}

// hidingLines returns the lines of the offending statements. If source is nil, it reads the file.
func hidingLines(path string, source any) (lines []int, err error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for node := range ast.Preorder(file) {
		init, tested := partsOf(node)
		if init != nil && hides(init, tested) {
			lines = append(lines, files.Position(node.Pos()).Line)
		}
	}
	return lines, nil
}

// partsOf returns the simple statement of an if or a switch, and what decides its branch.
func partsOf(node ast.Node) (init ast.Stmt, tested []ast.Node) {
	switch s := node.(type) {
	case *ast.IfStmt:
		return s.Init, []ast.Node{s.Cond}
	case *ast.TypeSwitchStmt:
		return s.Init, []ast.Node{s.Assign}
	case *ast.SwitchStmt:
		if s.Tag != nil {
			tested = append(tested, s.Tag)
		}
		for _, clause := range s.Body.List {
			for _, e := range clause.(*ast.CaseClause).List {
				tested = append(tested, e)
			}
		}
		return s.Init, tested
	}
	return nil, nil
}

// hides reports whether init does anything but produce a value that is tested. Of the results of one
// call, one must be tested.
func hides(init ast.Stmt, tested []ast.Node) bool {
	assignment, ok := init.(*ast.AssignStmt)
	if !ok {
		return true
	}
	used := 0
	for _, target := range assignment.Lhs {
		if mentions(tested, types.ExprString(target)) {
			used++
		}
	}
	return used < len(assignment.Rhs)
}

func mentions(nodes []ast.Node, expression string) bool {
	for _, root := range nodes {
		for node := range ast.Preorder(root) {
			if e, ok := node.(ast.Expr); ok && types.ExprString(e) == expression {
				return true
			}
		}
	}
	return false
}
