package web

import (
	"regexp"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/operations/console"
)

// causeClass matches the words with which Troupe itself begins a cause: an HTTP status, or that there was a panic.
var causeClass = regexp.MustCompile(`^(route \d{3} [A-Za-z -]*|method panic): `)

// Cause returns the text of an error from the record of outcomes, or as much of it as this audience
// may see.
//
// The error of an HTTP request may quote credentials or a body, so it needs the token unless it is
// a declared constant. That of a method may quote an argument, and needs the token if the node has
// one. The errors of steps, tasks and runs are stored for operators, and other routes show them
// too.
func (a Audience) Cause(kind, text string) string {
	isPrivate := kind == outcomes.Route && !strings.HasSuffix(text, outcomes.Declared) || kind == outcomes.Method && !a.nodeIsOpen
	if a.HasToken || !isPrivate || text == "" {
		return text
	}
	return strings.TrimPrefix(causeClass.FindString(kind+" "+text), kind+" ") + console.NeedsToken
}

// Why applies [Audience.Cause] to the cause within the description of a problem. The first word of
// group is the kind of the work.
func (a Audience) Why(group, text string) string {
	kind, _, _ := strings.Cut(group, " ")
	_, cause, _ := strings.Cut(text, outcomes.BeforeCause)
	return strings.TrimSuffix(text, cause) + a.Cause(kind, cause)
}
