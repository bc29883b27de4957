package manage

import (
	"regexp"
	"strings"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/workflow"
)

var backlogText = regexp.MustCompile(`^\d+ (durable messages of type ".*?") are pending`)

var countText = regexp.MustCompile(`^\d+ |(at least )?\d+ stalled runs?`)

// subjectOf returns the part of a wait's text that is the same on all nodes. Each node counts unread
// events, messages and stalled runs at another time, and only one knows their error.
func subjectOf(w Wait) string {
	kind := troupe.WaitKind(w.What)
	if kind == observe.WaitLimit {
		return w.Act // it names the paused limit
	}
	if kind == deliver.WaitDeadLetter || kind == workflow.WaitStalled {
		return countText.ReplaceAllString(w.Why, "")
	}
	if kind == projection.WaitProjection {
		name, _, _ := strings.Cut(w.Why, ", with ")
		return name
	}
	if match := backlogText.FindStringSubmatch(w.Why); kind == deliver.WaitInbox && match != nil {
		return match[1]
	}
	return w.Why
}
