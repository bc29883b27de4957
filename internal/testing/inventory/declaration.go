package inventory

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"regexp"
	"strings"
)

// A declaration is a function or a variable of a test file.
type declaration struct {
	name, tag, text string
	uses            []string // identifiers
	full            bool     // its file needs that tag
}

var (
	buildLine      = regexp.MustCompile(`(?m)^//go:build .*`)
	fullConstraint = regexp.MustCompile(`^//go:build \(?full \|\| acceptance\)?`)
	besidesTheTag  = regexp.MustCompile(fullConstraint.String() + `|//go:build|&&|!\w+|\b(unix|linux)\b`)

	need       = regexp.MustCompile(`tier\.(Full|Faults|Long|Size|Short|Postgres|Browser|Processes|Chromium|Program)\b|(pgtest)\.|Skip\("[^"]*(make [\w-]+)`)
	groupNames = strings.NewReplacer("size", "long", "short", "long", "chromium", "browser", "program", "processes", "pgtest", "postgres")
)

func readDeclarations(repository fs.FS, file string) (all []declaration, _ error) {
	source, err := fs.ReadFile(repository, file)
	if err != nil {
		return nil, err
	}
	f, err := parser.ParseFile(token.NewFileSet(), file, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	constraint := buildLine.FindString(string(source[:f.Package]))
	full, tag := fullConstraint.MatchString(constraint), strings.TrimSpace(besidesTheTag.ReplaceAllString(constraint, ""))
	add := func(name *ast.Ident, node ast.Node) {
		d := declaration{name: name.Name, tag: tag, full: full, text: string(source[node.Pos()-1 : node.End()-1])}
		for n := range ast.Preorder(node) {
			if id, ok := n.(*ast.Ident); ok {
				d.uses = append(d.uses, id.Name)
			}
		}
		all = append(all, d)
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			add(n.Name, n)
		case *ast.ValueSpec:
			add(n.Names[0], n)
		default:
			return true
		}
		return false
	})
	return all, nil
}

func (d declaration) needs() (all []string) {
	if !strings.Contains(d.text, "tier.") && !strings.Contains(d.text, "pgtest.") && !strings.Contains(d.text, "Skip(") {
		return nil // spares most of the time
	}
	for _, m := range need.FindAllStringSubmatch(d.text, -1) {
		all = append(all, groupNames.Replace(strings.ToLower(m[1]+m[2]))+m[3])
	}
	return all
}
