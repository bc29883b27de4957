package manage

import (
	"net/http"
	"regexp"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/operations/console"
)

// An audience decides which texts of the record of outcomes a response may show.
type audience struct{ hasToken, canUnlock bool }

func (g guard) audienceOf(r *http.Request) audience { return audience{g.valid(r), g.set} }

// causeClass matches the words with which Troupe itself begins a cause: an HTTP status, or that there was a panic.
var causeClass = regexp.MustCompile(`^(route \d{3} [A-Za-z -]*|method panic): `)

// cause has the only rule. The error of an HTTP request may quote credentials or a body, so it needs the token unless it is
// a declared constant. That of a method may quote an argument, and needs the token if the node has one. The errors of steps,
// tasks and runs are stored for operators, and other routes show them too.
func (a audience) cause(kind, text string) string {
	isPrivate := kind == outcomes.Route && !strings.HasSuffix(text, outcomes.Declared) || kind == outcomes.Method && a.canUnlock
	if a.hasToken || !isPrivate || text == "" {
		return text
	}
	return strings.TrimPrefix(causeClass.FindString(kind+" "+text), kind+" ") + console.NeedsToken
}

// why applies that rule to the description of a problem.
func (a audience) why(group, text string) string {
	kind, _, _ := strings.Cut(group, " ")
	_, cause, _ := strings.Cut(text, outcomes.BeforeCause)
	return strings.TrimSuffix(text, cause) + a.cause(kind, cause)
}

// activity applies it to the rows of doc, which it changes.
func (a audience) activity(doc activity) activity {
	for _, row := range doc.Rows {
		for i, n := range row.Nodes {
			row.Nodes[i].Latest.Text = a.cause(row.Kind, n.Latest.Text)
		}
	}
	return doc
}
